package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/klauspost/compress/zstd"

	"amqpd/internal/apitext"
	"amqpd/internal/archive"
	"amqpd/internal/terminal"
)

// backupAttempts is how often a backup to a file is started if a node fails while it is read.
const backupAttempts = 3

const backupDetails = `The archive has every message that was confirmed before the backup began and is still queued at its
end. Clients carry on meanwhile. Any node of a cluster backs up the whole cluster. The file is a tar
archive, compressed with zstd; "-" writes it to standard output.

The backup fails if messages are on a node that is down and have no replica. --partial leaves those
messages out, and names their queues.

If messages are damaged on disk, the archive has the rest and the exit code is 65. It then gets the
suffix .incomplete instead of replacing an earlier file. With --partial it counts as complete.

With --keep, <file> is a directory. The command adds an archive, reads it back from the disk, and
only then removes all but the newest <count>. An incomplete archive replaces none. --every repeats
that at an interval such as 5m, through any failure, until a signal ends it.

`

// backupNode implements amqpd backup.
func backupNode(c *call) error {
	stop := c.endOnSignal()
	defer stop()
	name, began := c.args[0], time.Now()
	if name == "-" {
		if isTerminal(c.Out) {
			return c.misused("standard output is a terminal; name a file, or redirect the output.")
		}
		r, err := c.download(c.Out)
		if err != nil {
			return err
		}
		c.warnOfGaps(r)
		return c.checkComplete(r)
	}
	for attempt := 1; ; attempt++ {
		var r *archive.Reader
		written, size, err := replaceFile(name, func(w io.Writer) (complete bool, err error) {
			r, err = c.download(w)
			return err == nil && c.checkComplete(r) == nil, err
		})
		switch {
		case err == nil:
			c.warnOfGaps(r)
			c.banner("Wrote %s to %s (%s) in %s.", contents(r), written, terminal.Size(size), time.Since(began).Round(10*time.Millisecond))
			return c.checkComplete(r)
		case c.ctx.Err() != nil:
			return fmt.Errorf("no backup was written: %w", context.Cause(c.ctx))
		case !errors.Is(err, archive.ErrIncomplete) || attempt == backupAttempts:
			return err
		}
		fmt.Fprintf(c.Err, "Warning: %v; starting again\n", err)
	}
}

// checkComplete returns an error if an archive lacks damaged messages, unless --partial allows that.
func (c *call) checkComplete(r *archive.Reader) error {
	damaged := total(r.Unreadable)
	if damaged == 0 || c.flag("partial") {
		return nil
	}
	return fail(exitData, "the backup is incomplete: it lacks %s, damaged on disk", counted(damaged, "message"))
}

func total(bySource map[int]int64) (sum int64) {
	for _, n := range bySource {
		sum += n
	}
	return sum
}

// archived returns the number of messages in an archive that has been read to its end.
func archived(r *archive.Reader) int64 {
	return r.Manifest.Messages() - total(r.Unreadable) - total(r.Expired)
}

// endOnSignal makes SIGINT and SIGTERM end the call's context, so that the command can clean up. A second
// signal kills the process.
func (c *call) endOnSignal() (stop func()) {
	c.ctx, stop = signal.NotifyContext(c.ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(c.ctx, stop)
	return stop
}

// download compresses the node's archive into w, and verifies it on the way.
func (c *call) download(w io.Writer) (*archive.Reader, error) {
	body, err := c.node.Open(c.ctx, fmt.Sprint("/api/backup?partial=", c.flag("partial")))
	switch {
	case hasStatus(err, http.StatusNotFound):
		return nil, fmt.Errorf("%s cannot make backups: it needs a later version of amqpd", c.node.Node)
	case err != nil && strings.Contains(err.Error(), apitext.BackupNodeDown):
		return nil, fmt.Errorf("%w\nIf that node cannot be started, --partial leaves these messages out", err)
	case err != nil:
		return nil, err
	}
	defer body.Close()
	out := &firstError{w: w}
	z, err := zstd.NewWriter(out, zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return nil, err
	}
	r, err := c.readArchive("Backing up", io.TeeReader(body, z))
	switch _ = z.Close(); {
	case out.err != nil:
		return nil, fmt.Errorf("cannot write the archive: %w", out.err)
	case err != nil && !errors.Is(err, archive.ErrIncomplete):
		return nil, fmt.Errorf("the node did not send a complete archive: %w", err)
	}
	return r, err
}

// firstError remembers the first error of a writer.
type firstError struct {
	w   io.Writer
	err error
}

func (f *firstError) Write(p []byte) (n int, err error) {
	if f.err == nil {
		n, f.err = f.w.Write(p)
	}
	return n, f.err
}

// readArchive reads and verifies a whole archive, with a progress bar.
func (c *call) readArchive(label string, from io.Reader) (*archive.Reader, error) {
	r, err := archive.NewReader(from)
	if err != nil {
		return nil, err
	}
	bar := c.newProgress(label, r.Manifest.Messages())
	defer bar.End()
	for c.ctx.Err() == nil {
		block, err := r.Next()
		if errors.Is(err, io.EOF) {
			return r, nil
		}
		if err != nil {
			return nil, err
		}
		bar.Add(block.Messages, len(block.Data))
	}
	return nil, context.Cause(c.ctx)
}

// replaceFile makes name a file with what write produces, and returns its name and size. An earlier file stays
// until the new one is complete and on disk. Only the owner may read it, since it has password hashes.
func replaceFile(name string, write func(io.Writer) (complete bool, err error)) (written string, size int64, err error) {
	written = name
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return "", 0, fail(exitUsage, "%s is not a regular file; name a file, or - for standard output", name)
	}
	dir := filepath.Dir(name)
	f, err := os.CreateTemp(dir, "."+filepath.Base(name)+".*.part")
	if err != nil {
		return "", 0, fmt.Errorf("cannot create a file in %s: %w", dir, errors.Unwrap(err))
	}
	defer os.Remove(f.Name())
	defer f.Close()
	complete, err := write(f)
	if err != nil {
		return "", 0, err
	}
	if _, err := os.Stat(name); err == nil && !complete {
		name += ".incomplete"
		written = name
	}
	size, err = f.Seek(0, io.SeekCurrent)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", 0, fmt.Errorf("cannot write the archive: %w", err)
	}
	if err := os.Rename(f.Name(), name); err != nil {
		return "", 0, err
	}
	if d, err := os.Open(dir); err == nil {
		_ = d.Sync() // some network file systems cannot sync a directory
		_ = d.Close()
	}
	return written, size, nil
}

// contents describes what an archive holds.
func contents(r *archive.Reader) string {
	queues := int64(0)
	for _, s := range r.Manifest.Sources {
		if !s.Exchange && !s.InTable() {
			queues++
		}
	}
	return fmt.Sprintf("the definitions with %s, and %s", counted(queues, "queue"), counted(archived(r), "message"))
}

// warnOfGaps names the messages that an archive lacks.
func (c *call) warnOfGaps(r *archive.Reader) {
	for _, what := range r.Manifest.Missing {
		fmt.Fprintf(c.Err, "Warning: the archive lacks messages, because a node was down: %s\n", what)
	}
	for _, i := range slices.Sorted(maps.Keys(r.Unreadable)) {
		fmt.Fprintf(c.Err, "Warning: the archive lacks %s of %s, damaged on disk\n", counted(r.Unreadable[i], "message"), r.Manifest.Sources[i])
	}
	for _, i := range slices.Sorted(maps.Keys(r.Expired)) {
		fmt.Fprintf(c.Err, "Warning: the archive lacks %s of %s, removed during the backup\n", counted(r.Expired[i], "message"), r.Manifest.Sources[i])
	}
}
