package ctl

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"

	"amqpd/cluster/meta"
	"amqpd/disk"
	"amqpd/internal/archive"
)

// backupReportTimeout limits the report of a backup, which waits while the cluster has no majority.
const backupReportTimeout = 30 * time.Second

// rotateBackups adds a verified archive to the directory, removes those that it replaces, and tells the cluster.
// silence is restarted whenever the node sends something.
func (c *call) rotateBackups(s backupSchedule, silence *time.Timer) (written bool, err error) {
	dir, err := openBackupDirectory(c.args[0])
	if err != nil {
		return false, err
	}
	defer dir.lock.Close()
	part := filepath.Join(dir.path, backupPartName+"."+rand.Text())
	defer os.Remove(part)
	cluster, err := c.downloadWhole(part, silence)
	if err != nil {
		return false, err
	}
	silence.Stop()
	r, err := c.readBack(part)
	if err != nil {
		return false, fmt.Errorf("the archive cannot be read back from %s: %w", dir.path, err)
	}
	added, err := dir.add(part, r.Manifest.Created, cluster, kindOfBackup(r))
	if err != nil {
		return false, err
	}
	c.warnOfGaps(r)
	c.banner("Wrote and verified %s in %s.", contents(r), filepath.Join(dir.path, added.name))
	if added.kind == incompleteBackup {
		fmt.Fprintln(c.Err, "Warning: an incomplete archive replaces no other, and does not count as the last good backup")
		return true, c.checkComplete(r)
	}
	return true, errors.Join(c.prune(dir, s.keep), c.reportBackup(r, s.every))
}

// downloadWhole writes the node's archive to a file, and starts again if a node fails meanwhile. It returns a digest
// of the cluster's ID.
func (c *call) downloadWhole(name string, silence *time.Timer) (cluster string, err error) {
	var id struct{ Value any }
	err = c.get(path("global-parameters", meta.InternalClusterID), &id)
	if err != nil {
		return "", fmt.Errorf("cannot read the cluster's ID: %w", err)
	}
	digest := sha256.Sum256(fmt.Append(nil, id.Value))
	for attempt := 1; ; attempt++ {
		err = c.downloadToFile(name, silence)
		if !errors.Is(err, archive.ErrIncomplete) || attempt == backupAttempts || c.ctx.Err() != nil {
			return fmt.Sprintf("%x", digest[:4]), err
		}
		fmt.Fprintf(c.Err, "Warning: %v; starting again\n", err)
	}
}

func (c *call) downloadToFile(name string, silence *time.Timer) error {
	f, err := disk.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = c.download(watchedWriter{f, silence})
	if err != nil {
		return err
	}
	err = errors.Join(f.Sync(), f.Close())
	if err != nil {
		return fmt.Errorf("cannot write the archive: %w", err)
	}
	return nil
}

// watchedWriter restarts a timer with each write.
type watchedWriter struct {
	to      io.Writer
	silence *time.Timer
}

func (w watchedWriter) Write(p []byte) (int, error) {
	w.silence.Reset(backupSilence)
	return w.to.Write(p)
}

// readBack verifies a file as the disk has it, and not as the page cache does.
func (c *call) readBack(name string) (*archive.Reader, error) {
	err := disk.SystemFS{}.Reload(name)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	z, err := zstd.NewReader(f)
	if err != nil {
		return nil, err
	}
	defer z.Close()
	r, err := c.readArchive("Verifying", z)
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(io.Discard, z) // the checksum of zstd comes last
	return r, err
}

func kindOfBackup(r *archive.Reader) backupKind {
	isQueue := func(s archive.Source) bool { return !s.Exchange && !s.InTable() }
	switch {
	case len(r.Manifest.Missing) > 0 || total(r.Unreadable) > 0:
		return incompleteBackup
	case archived(r) == 0 && !slices.ContainsFunc(r.Manifest.Sources, isQueue):
		return emptyBackup
	}
	return wholeBackup
}

// prune removes the archives that the newest one replaces.
func (c *call) prune(dir *backupDirectory, keep int) (failed error) {
	for _, old := range dir.surplus(keep) {
		err := os.Remove(filepath.Join(dir.path, old.name))
		if err == nil {
			c.banner("Removed %s.", old.name)
		}
		failed = errors.Join(failed, err)
	}
	spared := dir.spared()
	if spared > 0 {
		fmt.Fprintf(c.Err, "Warning: the cluster has no queues, or is another one than before; keeping %s of the earlier state until you remove them\n",
			counted(spared, "archive"))
	}
	return failed
}

// reportBackup stores the time of a verified backup in the cluster, for the metrics.
func (c *call) reportBackup(r *archive.Reader, every time.Duration) error {
	ctx, cancel := context.WithTimeout(c.ctx, backupReportTimeout)
	defer cancel()
	last := meta.LastBackup{Began: r.Manifest.Created.Unix(), Interval: int64(every / time.Second)}
	err := c.node.do(ctx, http.MethodPut, path("global-parameters", meta.LastBackupParameter), map[string]any{"value": last}, nil)
	if err != nil {
		return fmt.Errorf("the archive is good, but the cluster has not recorded its time: %w", withoutURL(err))
	}
	return nil
}
