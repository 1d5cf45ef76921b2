package logfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/testseed"
)

// gapLine is the tests' line for dropped lines.
func gapLine(missing uint64) []byte { return fmt.Appendf(nil, "missing %d\n", missing) }

// piped starts a writer to a pipe and returns the read end.
func piped(t *testing.T) (*Writer, *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(); w.Close() })
	lines := New(w)
	lines.Start(gapLine, nil)
	return lines, r
}

// Write does not block while nobody reads. Once the reader starts, every line arrives in order or is
// counted as dropped.
func TestLineWriter_FullPipe(t *testing.T) {
	lines, r := piped(t)
	const count = 50_000
	for i := range count {
		fmt.Fprintf(lines, "line %d %s\n", i, strings.Repeat(".", 90))
	}
	if lines.dropped.Load() == 0 {
		t.Fatal("nothing was dropped of more than the writer may keep")
	}
	closed := make(chan error, 1)
	text := bufio.NewScanner(r)
	next, missing := 0, 0
	for text.Scan() {
		if n, _ := fmt.Sscanf(text.Text(), "missing %d", &missing); n == 1 {
			next += missing
			fmt.Fprintf(lines, "line %d goes on\n", count)
			go func() { closed <- lines.Close() }()
			continue
		}
		var at int
		if n, _ := fmt.Sscanf(text.Text(), "line %d", &at); n != 1 || at != next {
			t.Fatalf("%q follows line %d", text.Text(), next-1)
		}
		if next++; next > count {
			break
		}
	}
	if uint64(missing) != lines.dropped.Load() || next != count+1 {
		t.Errorf("%d lines are missing and %d were dropped; the last is %d", missing, lines.dropped.Load(), next-1)
	}
	if err := <-closed; err != nil {
		t.Error(err)
	}
}

// With many writers and a sometimes slow reader, each writer's lines arrive in order, and missing
// lines are counted.
func TestLineWriter_LosesNothingUncounted(t *testing.T) {
	lines, r := piped(t)
	const writers, each = 8, 5000
	random := testseed.New()
	var writing sync.WaitGroup
	for w := range writers {
		writing.Go(func() {
			for i := range each {
				fmt.Fprintf(lines, "%d %d %s\n", w, i, strings.Repeat("x", random.IntN(400)))
			}
		})
	}
	go func() {
		writing.Wait()
		lines.Close()
		<-lines.ended // close may give up on a slow reader
		lines.out.(*os.File).Close()
	}()
	came, missing := 0, 0
	var next [writers]int
	for text := bufio.NewScanner(r); text.Scan(); {
		var w, i, n int
		if got, _ := fmt.Sscanf(text.Text(), "missing %d", &n); got == 1 {
			missing += n
			continue
		}
		if got, _ := fmt.Sscanf(text.Text(), "%d %d", &w, &i); got != 2 || i < next[w] {
			t.Fatalf("the line %q comes after %d of the same writer", text.Text(), next[w]-1)
		}
		next[w] = i + 1
		came++
	}
	if came+missing != writers*each {
		t.Errorf("%d lines came and %d are said to be missing, of %d", came, missing, writers*each)
	}
}

// The writer retries after a pipe loses its reader and after a disk fills up.
func TestLineWriter_TriesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &smallDisk{room: 7}
		lines := New(disk)
		told := 0
		lines.Start(nil, func(err error) {
			if errors.Is(err, syscall.ENOSPC) {
				told++
			}
		})
		fmt.Fprintln(lines, "the first")
		time.Sleep(10 * time.Second)
		fmt.Fprintln(lines, "the second")
		disk.set(1000)
		if err := lines.Close(); err != nil || disk.text != "the first\nthe second\n" || told != 1 {
			t.Errorf("closed with %v after %q, told %d times", err, disk.text, told)
		}
	})
}

// smallDisk is a destination with a limited capacity.
type smallDisk struct {
	mu   sync.Mutex
	room int
	text string
}

func (m *smallDisk) set(room int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.room = room
}

// Write accepts as much as fits.
func (m *smallDisk) Write(b []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := min(len(b), m.room)
	m.room -= n
	m.text += string(b[:n])
	if n < len(b) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

// close waits for a slow reader, but not for a stalled one.
func TestLineWriter_CloseIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			name  string
			out   io.Writer
			whole bool
		}{
			{"slow", pause(lineTimeout / 2), true},
			{"hanging", pause(time.Hour), false},
			{"full", &smallDisk{}, false},
		} {
			lines := New(test.out)
			lines.Start(nil, nil)
			for range 100 {
				fmt.Fprintln(lines, strings.Repeat("x", linePiece/2))
			}
			begin := time.Now()
			err := lines.Close()
			if took := time.Since(begin); (err == nil) != test.whole || !test.whole && took > 2*lineTimeout {
				t.Errorf("%s: closed with %v after %v", test.name, err, took)
			}
		}
		time.Sleep(200 * time.Hour) // let the stalled write finish too
	})
}

// pause is a destination that takes the given time for each write.
type pause time.Duration

func (p pause) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(p))
	return len(b), nil
}

// Opening a named pipe without a reader fails immediately. If the reader leaves later, writing resumes
// with the next reader.
func TestLineWriter_NamedPipe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path); !errors.Is(err, syscall.ENXIO) {
		t.Fatalf("without a reader: %v", err)
	}
	read := func() *os.File {
		r, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	r := read()
	lines, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	refused := make(chan error, 1)
	lines.Start(nil, func(err error) { refused <- err })
	r.Close()
	fmt.Fprintln(lines, "for the next reader")
	if err := <-refused; !errors.Is(err, syscall.EPIPE) {
		t.Errorf("refused with %v", err)
	}
	r = read()
	defer r.Close()
	if line, err := bufio.NewReader(r).ReadString('\n'); line != "for the next reader\n" {
		t.Errorf("read %q, %v", line, err)
	}
	if err := lines.Close(); err != nil {
		t.Error(err)
	}
}

func TestPieceOf_WholeLines(t *testing.T) {
	short, long := strings.Repeat("s", 99)+"\n", strings.Repeat("l", 2*linePiece)+"\n"
	for text, want := range map[string]int{
		short:                          len(short),
		strings.Repeat(short, 100):     linePiece / 100 * 100,
		long + short:                   len(long),
		short + long:                   len(short),
		strings.TrimSuffix(long, "\n"): len(long) - 1,
	} {
		if got := pieceOf([]byte(text)); got != want {
			t.Errorf("%d of %d bytes; want %d", got, len(text), want)
		}
	}
}
