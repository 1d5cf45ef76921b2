package standby

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// storedFile is a file with a point.
type storedFile struct {
	number   uint64
	isFull   bool
	size     int64
	modified time.Time
}

// fileName also matches a file that has been set aside, because its number must not be used again.
var fileName = regexp.MustCompile(`^(\d{12,19})\.(full|round)(\.damaged)?$`)

// damagedSuffix is appended to the name of a damaged file.
const damagedSuffix = ".damaged"

func (f storedFile) name() string {
	if f.isFull {
		return fmt.Sprintf("%012d.full", f.number)
	}
	return fmt.Sprintf("%012d.round", f.number)
}

// listing has the files of a directory, by number. A fold gives a point that has a round a full file too, which comes second.
type listing struct {
	dir     string
	files   []storedFile
	highest uint64 // the highest number that was ever used, as far as the directory shows
}

func listFiles(dir string) (*listing, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	l := &listing{dir: dir}
	for _, e := range entries {
		parts := fileName.FindStringSubmatch(e.Name())
		if parts == nil {
			continue
		}
		number, _ := strconv.ParseUint(parts[1], 10, 64) // the pattern admits only digits
		l.highest = max(l.highest, number)
		info, err := e.Info()
		switch {
		case errors.Is(err, os.ErrNotExist), parts[3] != "":
		case err != nil:
			return nil, err
		default:
			l.files = append(l.files, storedFile{number, parts[2] == "full", info.Size(), info.ModTime()})
		}
	}
	slices.SortFunc(l.files, func(a, b storedFile) int {
		if a.number != b.number {
			return cmp.Compare(a.number, b.number)
		}
		return cmp.Compare(b.name(), a.name())
	})
	return l, nil
}

func (l *listing) path(f storedFile) string { return filepath.Join(l.dir, f.name()) }

// Size returns the bytes of the files.
func (l *listing) Size() (bytes int64) {
	for _, f := range l.files {
		bytes += f.size
	}
	return bytes
}

// readable returns the files whose points can be read: the full files, and each round that follows a point that can be read.
func (l *listing) readable() (files []storedFile) {
	for _, f := range l.files {
		if f.isFull || (len(files) > 0 && files[len(files)-1].number+1 == f.number) {
			files = append(files, f)
		}
	}
	return files
}

// chain returns the files that a point is read from, or nil if the point cannot be read.
func (l *listing) chain(number uint64) (files []storedFile) {
	for _, f := range l.readable() {
		switch {
		case f.number > number:
		case f.isFull:
			files = append(files[:0], f)
		default:
			files = append(files, f)
		}
	}
	if len(files) == 0 || files[len(files)-1].number != number {
		return nil
	}
	return files
}

// load reads a point.
func (l *listing) load(number uint64) (*state, error) {
	files := l.chain(number)
	if files == nil {
		return nil, fmt.Errorf("a file that point %d needs is missing in %s", number, l.dir)
	}
	s := newState()
	for _, f := range files {
		x, err := readIndex(l.path(f))
		if err == nil {
			err = s.apply(x, l.path(f), f.size)
		}
		if err != nil {
			return nil, err
		}
	}
	s.settle()
	return s, nil
}

// Directory is a standby's directory that is open for reading. A standby that runs meanwhile removes no file.
type Directory struct {
	*listing
	lock       *os.File
	points     []Point
	Damaged    []error      // the files whose index is damaged
	unreadable []storedFile // those, and the rounds that follow such a file or a missing one
}

// IsDirectory reports whether a path is a directory, and so may be that of a standby rather than an archive.
func IsDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// lockDirectory takes the lock that keeps the removal of files and their readers apart. Closing the result releases it.
func lockDirectory(dir string, how int) (*os.File, error) {
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(lock.Fd()), how)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errors.Join(err, lock.Close())
	}
	// Some network file systems cannot lock a directory. A reader then fails if its files are removed, which harms nothing.
	return lock, nil
}

// open is Open. visit, which may be nil, sees the index of each point.
func open(dir string, visit func(storedFile, *index)) (*Directory, error) {
	lock, err := lockDirectory(dir, syscall.LOCK_SH)
	if err != nil {
		return nil, err
	}
	d := &Directory{lock: lock}
	d.listing, err = listFiles(dir)
	if err == nil {
		err = d.readPoints(visit)
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return d, nil
}

// Open reads which points a directory has.
func Open(dir string) (*Directory, error) { return open(dir, nil) }

// readPoints sets d.points, and takes the files whose index is damaged out of the listing.
func (d *Directory) readPoints(visit func(storedFile, *index)) error {
	read := readIndex
	if visit == nil {
		read = readIndexHead
	}
	var intact []storedFile
	for _, f := range d.files {
		last := len(d.points) - 1
		follows := last >= 0 && d.points[last].Number+1 == f.number
		if !f.isFull && !follows {
			d.unreadable = append(d.unreadable, f)
			continue
		}
		x, err := read(d.path(f))
		if errors.Is(err, errDamaged) {
			d.Damaged, d.unreadable = append(d.Damaged, err), append(d.unreadable, f)
			continue
		}
		if err != nil {
			return err
		}
		intact = append(intact, f)
		if last >= 0 && d.points[last].Number == f.number { // the fold of a point that is known
			continue
		}
		d.points = append(d.points, x.Point)
		if visit != nil {
			visit(f, x)
		}
	}
	d.files = intact
	return nil
}

// Close lets a running standby remove files again.
func (d *Directory) Close() { _ = d.lock.Close() }

// Points returns the points that can be read, oldest first.
func (d *Directory) Points() []Point { return d.points }

// Choose returns the newest complete point that is not later than at. The zero time means any time.
func (d *Directory) Choose(at time.Time) (Point, error) {
	var oldest *Point
	for i, p := range slices.Backward(d.points) {
		if !p.Complete {
			continue
		}
		if at.IsZero() || !p.Time.After(at) {
			return p, nil
		}
		oldest = &d.points[i]
	}
	switch {
	case oldest != nil:
		return Point{}, fmt.Errorf("%s has no complete point from %s or earlier; its oldest is from %s", d.dir, FormatTime(at), FormatTime(oldest.Time))
	case len(d.points) > 0:
		return Point{}, fmt.Errorf("%s has no complete point yet, because the standby has not finished its first copy", d.dir)
	}
	return Point{}, errors.Join(append([]error{fmt.Errorf("%s has no point of a standby", d.dir)}, d.Damaged...)...)
}

// FormatTime writes the time of a point so that --at with this text chooses that point.
func FormatTime(t time.Time) string { return t.Local().Format("2006-01-02T15:04:05.000Z07:00") }
