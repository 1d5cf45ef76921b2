package backup

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/terminal"
)

// backupReportTimeout limits the report of a backup, which waits while the cluster has no majority.
const backupReportTimeout = 30 * time.Second

// rotateBackups adds a verified archive to the directory, removes those that it replaces, and tells the cluster.
// silence is restarted whenever the node sends something.
func (c *job) rotateBackups(s Schedule, silence *time.Timer) (written bool, err error) {
	dir, err := openBackupDirectory(c.Path)
	if err != nil {
		return false, err
	}
	defer dir.lock.Close()
	part := filepath.Join(dir.path, backupPartName+"."+rand.Text())
	defer os.Remove(part)
	err = c.downloadWhole(part, silence)
	if err != nil {
		return false, err
	}
	series, err := c.backupSeries()
	if err != nil {
		return false, err
	}
	silence.Stop()
	r, err := c.readBack(part)
	if err != nil {
		return false, fmt.Errorf("the archive cannot be read back from %s: %w", dir.path, err)
	}
	added, err := dir.add(part, r.Manifest.Created, series, kindOfBackup(r))
	if err != nil {
		return false, err
	}
	WarnOfGaps(c.Err, r)
	file := filepath.Join(dir.path, added.name)
	c.Report(result(r, file), "Wrote and verified %s in %s.", Contents(r), file)
	if added.kind == incompleteBackup {
		fmt.Fprintln(c.Err, "Warning: an incomplete archive replaces no other, and does not count as the last good backup")
		return true, c.checkComplete(r)
	}
	err = c.prune(dir, s.Keep)
	if c.Vhost != "" { // such an archive is not the cluster's last good backup
		return true, err
	}
	return true, errors.Join(err, c.record(meta.LastBackup{Began: r.Manifest.Created.Unix(), Interval: int64(s.Every / time.Second), Series: series}))
}

// downloadWhole writes the node's archive to a file, and starts again if a node fails meanwhile.
func (c *job) downloadWhole(name string, silence *time.Timer) error {
	for attempt := 1; ; attempt++ {
		err := c.downloadToFile(name, silence)
		if !errors.Is(err, archive.ErrIncomplete) || attempt == backupAttempts || c.Ctx.Err() != nil {
			return err
		}
		fmt.Fprintf(c.Err, "Warning: %v; starting again\n", err)
	}
}

// backupSeries returns the series of the cluster's last backup, or a new one. Call it after the download, so that the archive of
// a cluster that has just been rebuilt cannot join the series of the lost one.
//
// The archives of one virtual host have a series of their own, so that they never replace those of the whole cluster or of
// another virtual host.
func (c *job) backupSeries() (string, error) {
	var last struct{ Value meta.LastBackup }
	err := c.Get(nodeclient.Path("global-parameters", meta.LastBackupParameter), &last)
	if err != nil && !nodeclient.HasStatus(err, http.StatusNotFound) {
		return "", fmt.Errorf("cannot read the record of the last backup: %w", err)
	}
	var id [4]byte
	known, _ := hex.DecodeString(last.Value.Series) // it becomes part of a file's name
	isNew := len(known) != len(id)
	if isNew {
		_, _ = rand.Read(id[:]) // it never fails
	} else {
		copy(id[:], known)
	}
	series := hex.EncodeToString(id[:])
	if c.Vhost == "" {
		return series, nil
	}
	err = nil
	if isNew { // a record without a time keeps the series, and counts as no backup
		err = c.record(meta.LastBackup{Series: series})
	}
	own := sha256.Sum256([]byte(series + c.Vhost))
	return hex.EncodeToString(own[:len(id)]), err
}

func (c *job) downloadToFile(name string, silence *time.Timer) error {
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
func (c *job) readBack(name string) (*archive.Reader, error) {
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
	r, err := Verify(c.Run, "Verifying", z)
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
func (c *job) prune(dir *backupDirectory, keep int) (failed error) {
	for _, old := range dir.surplus(keep) {
		err := os.Remove(filepath.Join(dir.path, old.name))
		if err == nil {
			c.Banner("Removed %s.", old.name)
		}
		failed = errors.Join(failed, err)
	}
	spared := dir.spared()
	if spared > 0 {
		fmt.Fprintf(c.Err, "Warning: the cluster has no queues, or is another one than before; keeping %s of the earlier state until you remove them\n",
			terminal.Counted(spared, "archive"))
	}
	return failed
}

// record stores the time and the series of a verified backup in the cluster, for the metrics and for the next backup.
func (c *job) record(last meta.LastBackup) error {
	ctx, cancel := context.WithTimeout(c.Ctx, backupReportTimeout)
	defer cancel()
	err := c.Node.Do(ctx, http.MethodPut, nodeclient.Path("global-parameters", meta.LastBackupParameter), map[string]any{"value": last}, nil)
	if err != nil {
		return fmt.Errorf("the archive is good, but the cluster has not recorded its time: %w", nodeclient.WithoutURL(err))
	}
	return nil
}
