package standby

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"amqpd/internal/plumbing/disk"
)

// A promotion or a switchover is a move. The target records the move, so that a repeated command changes nothing. The directory
// notes it too, so that the copy does not open a second site, and keeps the point that the target has got. What the primary has
// beyond that point is what amqpd standby recover fetches, perhaps long after the standby has pruned the point itself.

const (
	// movedName is the file that says where the last move has opened a new site.
	movedName = "moved.txt"
	// keptName is the folder with the kept points. Each is a folder of hard links to the files that the point is read from.
	keptName = "moved"
)

// Kept names a point that is kept for amqpd standby recover.
type Kept string

// The kept points.
const (
	// Loaded is the newest point whose messages the new site has all got.
	Loaded Kept = "loaded"
	// Loading is the point that an unfinished recovery is loading. A repeated recovery must take the same point, because the
	// target would not recognize the messages that it has got as those of a newer one.
	Loading Kept = "loading"
)

// Move is the target's record of a move.
type Move struct {
	Primary string    `json:"primary"` // see Point.Primary
	Point   time.Time `json:"point"`
}

// Primary identifies the cluster that the point is from.
func (p Point) Primary() string { return cmp.Or(p.Lineage, p.ClusterID) }

// IsFrom reports whether a point is from the primary whose place the move has taken.
func (m *Move) IsFrom(p Point) bool { return m.Primary == p.Lineage || m.Primary == p.ClusterID }

// NoteMove records that a cluster takes the primary's place with a point. A snapshot of the standby's disk cannot be written, so
// the caller goes on after an error.
func (d *Directory) NoteMove(cluster string, p Point) error {
	note := fmt.Appendf(nil, "%s at %s\n", cluster, FormatTime(time.Now()))
	return errors.Join(disk.WriteFile(filepath.Join(d.dir, movedName), note, 0o600), d.Keep(Loaded, p), os.RemoveAll(keptPath(d.dir, Loading)))
}

// LastMove returns the cluster and the time of the last move, or "" if there was none.
func LastMove(dir string) string {
	text, _ := os.ReadFile(filepath.Join(dir, movedName)) // most directories have none
	return strings.TrimSpace(string(text))
}

// MoveNote returns the path of the file that makes LastMove report a move.
func MoveNote(dir string) string { return filepath.Join(dir, movedName) }

// ForgetMove undoes NoteMove, for a primary that has become the working site again.
func ForgetMove(dir string) error {
	return errors.Join(os.RemoveAll(MoveNote(dir)), os.RemoveAll(filepath.Join(dir, keptName)))
}

func keptPath(dir string, name Kept) string { return filepath.Join(dir, keptName, string(name)) }

// Keep keeps a point under a name, in place of any other. Files never change, so hard links to them take no room until the
// standby prunes the point.
func (d *Directory) Keep(name Kept, p Point) error {
	path := keptPath(d.dir, name)
	unfinished := path + ".new"
	err := errors.Join(os.RemoveAll(unfinished), os.MkdirAll(unfinished, 0o700))
	for _, f := range d.chain(p.Number) {
		if err == nil {
			err = os.Link(d.path(f), filepath.Join(unfinished, f.name()))
		}
	}
	if err == nil {
		err = disk.SystemFS{}.SyncDir(unfinished)
	}
	if err != nil {
		return err
	}
	return replaceFolder(unfinished, path)
}

func replaceFolder(from, to string) error {
	err := os.RemoveAll(to)
	if err == nil {
		err = os.Rename(from, to)
	}
	if err != nil {
		return err
	}
	return disk.SystemFS{}.SyncDir(filepath.Dir(to))
}

// OpenKept opens a kept point. The result is nil if the directory keeps none under that name.
func OpenKept(dir string, name Kept) (*Directory, Point, error) {
	d, err := Open(keptPath(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, Point{}, nil
	}
	if err != nil {
		return nil, Point{}, err
	}
	if len(d.Damaged) > 0 || len(d.points) == 0 {
		d.Close()
		return nil, Point{}, fmt.Errorf("the point in %s cannot be read: %w", d.dir, errors.Join(append(d.Damaged, errDamaged)...))
	}
	return d, d.points[len(d.points)-1], nil
}

// OpenLoaded is OpenKept for Loaded. It completes a FinishRecovery that was interrupted.
func OpenLoaded(dir string) (*Directory, Point, error) {
	if !IsDirectory(keptPath(dir, Loaded)) && IsDirectory(keptPath(dir, Loading)) {
		err := FinishRecovery(dir)
		if err != nil {
			return nil, Point{}, err
		}
	}
	return OpenKept(dir, Loaded)
}

// FinishRecovery records that the new site has got the point Loading. The two renames leave no moment in which a killed
// command could find only a part of a point.
func FinishRecovery(dir string) error {
	loaded, ended := keptPath(dir, Loaded), keptPath(dir, "ended")
	err := replaceFolder(loaded, ended)
	if err == nil || errors.Is(err, fs.ErrNotExist) { // an interrupted call has moved it already
		err = replaceFolder(keptPath(dir, Loading), loaded)
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(ended)
}
