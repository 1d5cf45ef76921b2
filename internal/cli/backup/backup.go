package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"amqpd/internal/api"
	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/operation"
	"amqpd/internal/plumbing/terminal"
)

// backupAttempts is how often a backup to a file is started if a node fails while it is read.
const backupAttempts = 3

// Options says what a backup has, and where it goes.
type Options struct {
	Path    string // a file, or "-" for standard output; with a Schedule, a directory
	Vhost   string // the only virtual host in the archive, or "" for all
	Partial bool   // leave out the messages that are damaged, or on a node that is down
}

// job is one run of amqpd backup.
type job struct {
	*operation.Run
	Options
}

// Write writes one archive of the node to which run is connected.
func Write(run *operation.Run, o Options) error {
	c := &job{run, o}
	name, began := c.Path, time.Now()
	if name == "-" {
		if terminal.Is(c.Out) {
			return operation.Misused("standard output is a terminal; name a file, or redirect the output.")
		}
		r, err := c.download(c.Out)
		if err != nil {
			return err
		}
		WarnOfGaps(c.Err, r)
		return c.checkComplete(r)
	}
	for attempt := 1; ; attempt++ {
		var r *archive.Reader
		written, size, err := ReplaceFile(name, func(w io.Writer) (complete bool, err error) {
			r, err = c.download(w)
			return err == nil && c.checkComplete(r) == nil, err
		})
		switch {
		case err == nil:
			WarnOfGaps(c.Err, r)
			c.Report(result(r, written), "Wrote %s to %s (%s) in %s.", Contents(r), written, terminal.Size(size), time.Since(began).Round(10*time.Millisecond))
			return c.checkComplete(r)
		case c.Ctx.Err() != nil:
			return fmt.Errorf("no backup was written: %w", context.Cause(c.Ctx))
		case !errors.Is(err, archive.ErrIncomplete) || attempt == backupAttempts:
			return err
		}
		fmt.Fprintf(c.Err, "Warning: %v; starting again\n", err)
	}
}

// result describes a written archive for --json.
func result(r *archive.Reader, file string) map[string]any {
	return map[string]any{"file": file, "messages": archived(r)}
}

// checkComplete returns an error if an archive lacks damaged messages, unless --partial allows that.
func (c *job) checkComplete(r *archive.Reader) error {
	damaged := total(r.Unreadable)
	if damaged == 0 || c.Partial {
		return nil
	}
	return operation.Fail(operation.ExitData, "the backup is incomplete: it lacks %s, damaged on disk", terminal.Counted(damaged, "message"))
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

// download compresses the node's archive into w, and verifies it on the way.
func (c *job) download(w io.Writer) (*archive.Reader, error) {
	query := url.Values{"partial": {strconv.FormatBool(c.Partial)}}
	if c.Vhost != "" {
		query.Set("vhost", c.Vhost)
	}
	body, err := c.Node.Open(c.Ctx, "/api/backup?"+query.Encode())
	switch {
	case nodeclient.HasStatus(err, http.StatusNotFound):
		return nil, fmt.Errorf("%s cannot make backups: it needs a later version of amqpd", c.Node.Node)
	case err != nil && strings.Contains(err.Error(), api.BackupNodeDown):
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
	r, err := Verify(c.Run, "Backing up", io.TeeReader(body, z))
	_ = z.Close() // out has the error
	switch {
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

// Verify reads and verifies a whole archive, with a progress bar.
func Verify(run *operation.Run, label string, from io.Reader) (*archive.Reader, error) {
	r, err := archive.NewReader(from)
	if err != nil {
		return nil, err
	}
	bar := run.NewProgress(label, r.Manifest.Messages())
	defer bar.End()
	for run.Ctx.Err() == nil {
		block, err := r.Next()
		if errors.Is(err, io.EOF) {
			return r, nil
		}
		if err != nil {
			return nil, err
		}
		bar.Add(block.Messages, len(block.Data))
	}
	return nil, context.Cause(run.Ctx)
}

// ReplaceFile makes name a file with what write produces, and returns its name and size. An earlier file stays
// until the new one is complete and on disk. Only the owner may read it, since it has password hashes.
func ReplaceFile(name string, write func(io.Writer) (complete bool, err error)) (written string, size int64, err error) {
	written = name
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return "", 0, operation.Fail(operation.ExitUsage, "%s is not a regular file; name a file, or - for standard output", name)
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
		return "", 0, fmt.Errorf("cannot write %s: %w", name, err)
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

// Contents describes what an archive holds.
func Contents(r *archive.Reader) string {
	queues := int64(0)
	for _, s := range r.Manifest.Sources {
		if !s.Exchange && !s.InTable() {
			queues++
		}
	}
	definitions := "the definitions"
	if r.Manifest.Vhost != "" {
		definitions += " of vhost '" + r.Manifest.Vhost + "'"
	}
	return fmt.Sprintf("%s with %s, and %s", definitions, terminal.Counted(queues, "queue"), terminal.Counted(archived(r), "message"))
}

// WarnOfGaps names the messages that an archive lacks.
func WarnOfGaps(to io.Writer, r *archive.Reader) {
	for _, what := range r.Manifest.Missing {
		fmt.Fprintf(to, "Warning: the archive lacks messages, because a node was down: %s\n", what)
	}
	for _, i := range slices.Sorted(maps.Keys(r.Unreadable)) {
		fmt.Fprintf(to, "Warning: the archive lacks %s of %s, damaged on disk\n", terminal.Counted(r.Unreadable[i], "message"), r.Manifest.Sources[i])
	}
	for _, i := range slices.Sorted(maps.Keys(r.Expired)) {
		fmt.Fprintf(to, "Warning: the archive lacks %s of %s, removed during the backup\n", terminal.Counted(r.Expired[i], "message"), r.Manifest.Sources[i])
	}
}
