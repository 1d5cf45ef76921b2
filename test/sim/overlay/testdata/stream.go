package stream

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/kv"
)

// SimState does without the lock, which a frozen goroutine may hold.
func (l *Log) SimState() (commit, end uint64, epochs []Epoch) {
	return l.commit.position, l.end.position, l.epochs
}

// SimNames describes the end of the log, and the producer sequences and stored offsets there, likewise.
func (l *Log) SimNames() (end, names string) {
	return fmt.Sprint(l.end.position, " in epoch ", l.lastEpoch), fmt.Sprint(l.tracking[sequences].values(), l.tracking[storedOffsets].values())
}

// simTighten makes a few kilobytes move to the segments, and count as a busy stream.
func (l *limits) simTighten() {
	l.write, l.sync, l.age, l.busy = 2<<10, 8<<10, 4*time.Second, 2<<10
}

// simCheckpoint stands in for bbolt, which needs a real file. Each write replaces a file of the simulated disk.
type simCheckpoint struct {
	path  string
	pairs map[string][]byte // by the key in hexadecimal
}

func newSimCheckpoint(dir string) checkpoint {
	c := &simCheckpoint{filepath.Join(dir, checkpointName), map[string][]byte{}}
	f, err := disk.Simulated().Open(c.path)
	if err == nil {
		defer f.Close()
		_ = json.NewDecoder(io.NewSectionReader(f, 0, 1<<30)).Decode(&c.pairs) // a checkpoint may be missing
	}
	return c
}

func (c *simCheckpoint) Ascend(_ []byte, f func(key, value []byte) bool) error {
	for _, name := range slices.Sorted(maps.Keys(c.pairs)) {
		key, _ := hex.DecodeString(name)
		if !f(key, c.pairs[name]) {
			break
		}
	}
	return nil
}

func (c *simCheckpoint) Write(changes []kv.Pair) error {
	for _, p := range changes {
		c.pairs[hex.EncodeToString(p.Key)] = p.Value
	}
	maps.DeleteFunc(c.pairs, func(_ string, value []byte) bool { return value == nil })
	text, _ := json.Marshal(c.pairs)
	fs := disk.Simulated()
	f, err := fs.Create(c.path + ".new")
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteAt(text, 0)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = fs.Rename(c.path+".new", c.path)
	}
	if err != nil {
		return err
	}
	return fs.SyncDir(filepath.Dir(c.path))
}

func (c *simCheckpoint) Clear() error {
	clear(c.pairs)
	return ignoreMissing(disk.Simulated().Remove(c.path))
}

func (c *simCheckpoint) Close() {}
