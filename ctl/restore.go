package ctl

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"amqpd/internal/archive"
)

const (
	// restorers is how many queues are loaded at the same time, so that small ones share syncs.
	restorers = 8
	// restoreTimeout is how long a block is retried while its queue has no leader.
	restoreTimeout = time.Minute
	// restorePause is the pause between two attempts.
	restorePause = 200 * time.Millisecond
	// maxWindow limits the memory that a compressed archive may ask for, in bytes.
	maxWindow = 128 << 20
)

const restoreDetails = `The whole archive is checked first; if it is truncated or damaged, nothing changes. --check does
only that, and needs no node. "-" reads standard input.

The definitions are added to those of the node, or of its cluster, which may have any size. Then the
messages are loaded. If a queue that gets messages already has some, nothing changes unless you
choose:

  --replace  purge the archive's queues first; use this after an interrupted restore
  --append   add the messages behind those that are there

A stream keeps its offsets, times, stored offsets and producer sequences. If it has ever had a
message, --replace deletes it and declares it again, and --append gives the messages new offsets and
restores nothing else.

A retained message replaces the one that its topic has. Other topics keep theirs.

`

// restoration is one run of amqpd restore.
type restoration struct {
	*call
	file     *os.File
	manifest archive.Manifest
	bar      *progress
	appended map[archive.Source]bool // the streams that keep their messages
	blocked  sync.Once               // reports an alarm
	gone     sync.Map                // the names of the sources that the node does not have
}

// restoreNode implements amqpd restore.
func restoreNode(c *call) error {
	if c.flag("replace") && c.flag("append") {
		return c.misused("--replace and --append exclude each other.")
	}
	stop := c.endOnSignal()
	defer stop()
	began := time.Now()
	if !c.flag("check") { // before the check, which may take minutes
		if err := c.reach(); err != nil {
			return err
		}
		defer c.node.close()
		if !c.node.Running {
			return c.needsApp("running", "Start", "start_app")
		}
	}
	file, err := c.openArchive(c.args[0])
	if err != nil {
		return fail(exitData, "%v", err)
	}
	defer file.Close()
	x := &restoration{call: c, file: file}
	var checked *archive.Reader
	err = x.read(func(from io.Reader) (err error) {
		checked, err = c.readArchive("Checking", from)
		return err
	})
	if err != nil {
		return fail(exitData, "%s is not a complete amqpd backup: %v. Nothing was changed.", c.args[0], err)
	}
	x.manifest = checked.Manifest
	c.warnOfGaps(checked)
	c.banner("The archive is intact. It has %s, of %s at %s.", contents(&x.manifest), x.manifest.Cluster, x.manifest.Created.Format(time.RFC3339))
	if c.flag("check") {
		return nil
	}
	if err := x.restore(checked.Definitions); err != nil {
		return err
	}
	c.banner("Restored %s in %s.", counted(x.bar.done, "message"), time.Since(began).Round(10*time.Millisecond))
	return nil
}

// openArchive opens a file so that it can be read twice. A pipe is first copied to a temporary file.
func (c *call) openArchive(name string) (*os.File, error) {
	from := c.In
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return f, nil
		}
		defer f.Close()
		from = f
	}
	spool, err := os.CreateTemp("", "amqpd-restore")
	if err != nil {
		return nil, err
	}
	_ = os.Remove(spool.Name())
	defer context.AfterFunc(c.ctx, func() { _ = spool.Close() })()
	if _, err := io.Copy(spool, from); err != nil {
		_ = spool.Close()
		return nil, err
	}
	return spool, nil
}

var zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}

// read passes the archive to use, from its start, and decompressed if it is compressed.
func (x *restoration) read(use func(io.Reader) error) error {
	if _, err := x.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	from := bufio.NewReaderSize(x.file, 256<<10)
	if head, _ := from.Peek(len(zstdMagic)); !bytes.Equal(head, zstdMagic) {
		return use(from)
	}
	z, err := zstd.NewReader(from, zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return err
	}
	defer z.Close()
	return use(z)
}

// restore loads an archive that has been checked.
func (x *restoration) restore(definitions []byte) error {
	if err := x.node.do(x.ctx, http.MethodHead, "/api/backup", nil, nil); hasStatus(err, http.StatusNotFound) {
		return fmt.Errorf("%s cannot restore backups: it needs a later version of amqpd", x.node.Node)
	} else if err != nil {
		return err
	}
	filled, err := x.filledSources()
	if err != nil {
		return err
	}
	early, late, err := splitDefinitions(definitions, x.node.base.User.Username())
	if err != nil {
		return fail(exitData, "the archive's definitions are invalid: %v", err)
	}
	if err := x.importDefinitions(early); err != nil {
		return err
	}
	if x.flag("replace") {
		err = x.empty(filled, early)
	} else {
		x.appended = map[archive.Source]bool{}
		for _, s := range filled {
			x.appended[s] = s.Stream
		}
	}
	if err == nil {
		err = x.loadAll()
	}
	if err != nil {
		return fmt.Errorf("%w\nThe restore is incomplete. Run it again with --replace", err)
	}
	err = x.importDefinitions(late)
	for name := range x.gone.Range {
		err = errors.Join(err, fmt.Errorf("%s expired or was deleted during the restore, and its messages with it", name))
	}
	return err
}

// filledSources returns the archive's queues and delayed exchanges that have messages on the target. It
// fails if one of them would get more, unless a flag says what to do.
func (x *restoration) filledSources() (filled []archive.Source, err error) {
	held, err := x.heldMessages()
	if err != nil {
		return nil, err
	}
	streams := map[archive.Source]bool{}
	for _, s := range x.manifest.Sources {
		if s.Messages = 0; s.Stream {
			streams[s] = true
		}
	}
	var conflicts []string
	for _, s := range x.manifest.Sources {
		key, other := s, s
		key.Messages, other.Messages, other.Stream = 0, 0, !s.Stream
		if _, exists := held[other]; exists && (s.Stream || !streams[other]) {
			return nil, fail(exitData, "the archive has %s, but the node has %s. Nothing was changed.", s, other)
		}
		n, has := held[key], "has"
		if n == 0 {
			continue
		}
		if s.Stream {
			has = "has had"
		}
		if filled = append(filled, s); s.Messages > 0 {
			conflicts = append(conflicts, fmt.Sprintf("%s already %s %s", s, has, counted(n, "message")))
		}
	}
	if len(conflicts) == 0 || x.flag("replace") || x.flag("append") {
		return filled, nil
	}
	const named = 10
	if more := len(conflicts) - named; more > 0 {
		conflicts = append(conflicts[:named], fmt.Sprintf("and so do %d more", more))
	}
	return nil, fail(exitData, "%s\nNothing was changed. --replace purges these messages first, and --append keeps them.", strings.Join(conflicts, "\n"))
}

// heldMessages counts the messages in the target's queues, and in those of its delayed exchanges that the
// archive has too. A stream counts with all offsets that it has used. The keys have no Messages.
func (x *restoration) heldMessages() (map[archive.Source]int64, error) {
	var queues []struct {
		Vhost, Name, Type string
		Messages          int64
		NextOffset        int64 `json:"next_offset"`
	}
	if err := x.get("/api/queues?columns=vhost,name,type,messages,next_offset", &queues); err != nil {
		return nil, err
	}
	held := map[archive.Source]int64{}
	for _, q := range queues {
		held[archive.Source{Vhost: q.Vhost, Name: q.Name, Stream: q.Type == "stream"}] = max(q.Messages, q.NextOffset)
	}
	for _, s := range x.manifest.Sources {
		if !s.Exchange {
			continue
		}
		var found struct {
			Delayed *int64 `json:"messages_delayed"`
		}
		switch err := x.get(path("exchanges", s.Vhost, s.Name), &found); {
		case hasStatus(err, http.StatusNotFound):
		case err != nil:
			return nil, err
		case found.Delayed != nil:
			held[archive.Source{Vhost: s.Vhost, Name: s.Name, Exchange: true}] = *found.Delayed
		case s.Messages > 0:
			return nil, fail(exitData, "%s exists, but is not of type x-delayed-message. Nothing was changed.", s)
		}
	}
	return held, nil
}

// splitDefinitions separates the definitions that are imported after the messages: the caller's own user,
// which the archive may give another password, and the limits of virtual hosts, which may have been set
// below the number of queues.
func splitDefinitions(definitions []byte, user string) (early, late []byte, err error) {
	var sections map[string]json.RawMessage
	if err := json.Unmarshal(definitions, &sections); err != nil {
		return nil, nil, err
	}
	later := map[string][]map[string]json.RawMessage{}
	for _, move := range []struct{ section, field, value string }{{"users", "name", user}, {"parameters", "component", "vhost-limits"}} {
		var items []map[string]json.RawMessage
		if err := json.Unmarshal(sections[move.section], &items); err != nil {
			return nil, nil, err
		}
		items = slices.DeleteFunc(items, func(item map[string]json.RawMessage) bool {
			var value string
			if json.Unmarshal(item[move.field], &value) != nil || value != move.value {
				return false
			}
			later[move.section] = append(later[move.section], item)
			return true
		})
		sections[move.section], _ = json.Marshal(items) // what was decoded can be encoded
	}
	early, _ = json.Marshal(sections)
	late, _ = json.Marshal(later)
	return early, late, nil
}

func (x *restoration) importDefinitions(definitions []byte) error {
	err := x.post("/api/definitions?server_named=true", bytes.NewReader(definitions))
	if hasStatus(err, http.StatusBadRequest) {
		return fail(exitData, "the node refuses the archive's definitions: %s", err)
	}
	return err
}

// empty drops the messages of sources. A stream or delayed exchange cannot be purged, so it is created again.
func (x *restoration) empty(sources []archive.Source, definitions []byte) error {
	deleted := false
	for _, s := range sources {
		target := path("queues", s.Vhost, s.Name, "contents")
		if s.Exchange {
			target, deleted = path("exchanges", s.Vhost, s.Name), true
		} else if s.Stream {
			target, deleted = path("queues", s.Vhost, s.Name), true
		}
		if err := x.delete(target); err != nil {
			return fmt.Errorf("cannot purge %s: %w", s, err)
		}
	}
	if deleted {
		return x.importDefinitions(definitions)
	}
	return nil
}

// loadAll loads the streams and then the rest. In the other order, a dead letter or a delayed message that
// is due could take a stream's offset.
func (x *restoration) loadAll() error {
	x.bar = x.newProgress("Restoring", x.manifest.Messages())
	defer x.bar.end()
	for _, streams := range []bool{true, false} {
		mayHaveBlocks := func(s archive.Source) bool {
			return s.Stream == streams && (streams || s.Messages > 0 || x.manifest.Details)
		}
		if !slices.ContainsFunc(x.manifest.Sources, mayHaveBlocks) {
			continue
		}
		if err := x.read(func(from io.Reader) error { return x.load(from, streams) }); err != nil {
			return err
		}
	}
	return nil
}

// load sends the blocks of streams, or the others, to the node. One goroutine sends all blocks of a source,
// in order.
func (x *restoration) load(from io.Reader, streams bool) error {
	r, err := archive.NewReader(from)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(x.ctx)
	defer fail(nil)
	var senders sync.WaitGroup
	var lanes [restorers]chan archive.Block
	for i := range lanes {
		lanes[i] = make(chan archive.Block, 1)
		senders.Go(func() {
			begun := map[int]bool{}
			for block := range lanes[i] {
				if err := x.send(ctx, &r.Manifest.Sources[block.Source], block, !begun[block.Source]); err != nil {
					fail(err)
				}
				begun[block.Source] = true
			}
		})
	}
	for ctx.Err() == nil {
		block, err := r.Next()
		if err != nil {
			if !errors.Is(err, io.EOF) {
				fail(fmt.Errorf("the archive changed after it was checked: %w", err))
			}
			break
		}
		if r.Manifest.Sources[block.Source].Stream == streams {
			block.Data = bytes.Clone(block.Data)
			lanes[block.Source%restorers] <- block
		}
	}
	for _, lane := range lanes {
		close(lane)
	}
	senders.Wait()
	return context.Cause(ctx)
}

// send stores one block. It waits for as long as an alarm lasts.
func (x *restoration) send(ctx context.Context, to *archive.Source, block archive.Block, first bool) error {
	kind := "queues"
	if to.Exchange {
		kind = "exchanges"
	}
	route := path("restore", kind, to.Vhost, to.Name)
	if to.Retained {
		route = path("restore", "retained", to.Vhost)
	}
	target := fmt.Sprintf("%s?first=%t&stream=%t&append=%t", route, first, to.Stream, x.appended[*to])
	switch err := x.postBlock(ctx, target, block.Data, func(alarm error) error {
		x.blocked.Do(func() { x.bar.note("Waiting: %v", alarm) })
		return nil
	}); {
	case err == nil:
		x.bar.add(block.Messages, len(block.Data))
	case hasStatus(err, http.StatusNotFound):
		x.gone.Store(to.String(), nil)
	case ctx.Err() != nil:
		return context.Cause(ctx)
	default:
		return fmt.Errorf("cannot restore %s: %w", to, err)
	}
	return nil
}

// postBlock posts a block to a route below /api/restore. It retries during a failover, and after an alarm
// unless onAlarm returns an error.
func (c *call) postBlock(ctx context.Context, target string, block []byte, onAlarm func(error) error) error {
	again := false
	for deadline := time.Now().Add(restoreTimeout); ctx.Err() == nil; {
		err := c.node.do(ctx, http.MethodPost, fmt.Sprint(target, "&again=", again), bytes.NewReader(block), nil)
		refused := (*apiError)(nil)
		switch {
		case err == nil:
			return nil
		case hasStatus(err, http.StatusInsufficientStorage):
			if err := onAlarm(err); err != nil {
				return err
			}
			deadline = time.Now().Add(restoreTimeout)
		case errors.As(err, &refused) && refused.status != http.StatusServiceUnavailable, time.Now().After(deadline):
			return withoutURL(err)
		default:
			again = true
		}
		select {
		case <-time.After(restorePause):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}
