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
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"amqpd/internal/archive"
	"amqpd/internal/holdings"
	"amqpd/internal/importplan"
	"amqpd/internal/link"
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
	// mostNamed limits the queues that an error names.
	mostNamed = 10
)

const restoreDetails = `The whole archive is checked first; if it is truncated or damaged, nothing changes. --check does
only that, and needs no node. "-" reads standard input.

The definitions are added to those of the node, or of its cluster, which may have any size. Then the
messages are loaded. If a queue that gets messages already has some, nothing changes unless you
choose:

  --replace  purge the archive's queues first, with their deduplication keys, and bring back all of
             its definitions, as --overwrite does. If it is interrupted, run it again
  --append   add the messages behind those that are there

--queue brings back only that queue or stream of --vhost, with its bindings, and may be repeated.
All other queues, definitions and links stay as they are, also with --replace. So the node's present
policies apply to the queue, and a binding whose exchange is gone is left out with a warning.

A stream keeps its offsets, times, stored offsets and producer sequences. --replace deletes it and
declares it again, with its bindings. If it has ever had a message, --append gives the messages new
offsets and restores nothing else.

A retired queue (amq.retired.*) delivers its dead letters after the restore. If the node still has
it, --replace deletes that one first, and --append keeps both.

A retained message replaces the one that its topic has. Other topics keep theirs.

No shovel or federation link runs during a whole restore. Those of the archive that connect to
another broker stay paused afterwards, because the original node may still run them.
"amqpd ctl resume_links" starts them, and so does --links.

` + importDetails

// restoration is one run of amqpd restore.
type restoration struct {
	*call
	file     *os.File
	wanted   []string         // the names given with --queue
	manifest archive.Manifest // with only the sources that are restored
	chosen   map[int]int      // the index in manifest.Sources, by a source's index in the archive
	plan     *importplan.Plan
	bar      *progress
	queues   map[queueKey]targetQueue // the target's, before the restore
	existing map[archive.Source]int64 // the sources that the target had, with their messages there
	blocked  sync.Once                // reports an alarm
	gone     sync.Map                 // the names of the sources that the node does not have

	retiredCopies []queueKey // the archive's retired queues that the target has too, by their names there
	unbound       []string   // the bindings that --queue leaves out, because their exchanges are gone
}

// restoreNode implements amqpd restore.
func restoreNode(c *call) error {
	if c.flag("replace") && c.flag("append") {
		return c.misused("--replace and --append exclude each other.")
	}
	x := &restoration{call: c, wanted: c.wantedQueues()}
	if !x.restoresAll() && (c.flag("overwrite") || c.flag("links")) {
		return c.misused("--queue restores no other definitions and no links, so it excludes --overwrite and --links.")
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
	x.file = file
	var checked *archive.Reader
	err = x.read(func(from io.Reader) (err error) {
		checked, err = c.readArchive("Checking", from)
		return err
	})
	if err != nil {
		return fail(exitData, "%s is not a complete amqpd backup: %v. Nothing was changed.", c.args[0], err)
	}
	if checked.Manifest.StateOnly {
		return fail(exitData, "%s is an export for a migration, which has no messages. Nothing was changed.", c.args[0])
	}
	messages := x.chooseSources(checked)
	c.warnOfGaps(checked)
	c.banner("The archive is intact. It has %s, of %s at %s.", contents(checked), x.manifest.Cluster, x.manifest.Created.Format(time.RFC3339))
	definitions, err := decodeArchived(checked.Definitions)
	if err != nil {
		return err
	}
	if err := x.checkWanted(definitions); err != nil {
		return err
	}
	if !x.restoresAll() {
		c.banner("It has %s for %s.", counted(messages, "message"), importplan.List("queue", c.vhost, x.wanted, mostNamed))
	}
	if c.flag("check") {
		return nil
	}
	if err := x.restore(definitions); err != nil {
		return err
	}
	x.warnOfOmissions()
	if c.flag("dry-run") {
		return c.say("Dry run: would restore %s.", counted(messages, "message"))
	}
	c.banner("Restored %s in %s.", counted(x.bar.Done(), "message"), time.Since(began).Round(10*time.Millisecond))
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
func (x *restoration) restore(definitions object) error {
	if err := x.node.do(x.ctx, http.MethodHead, "/api/backup", nil, nil); hasStatus(err, http.StatusNotFound) {
		return fmt.Errorf("%s cannot restore backups: it needs a later version of amqpd", x.node.Node)
	} else if err != nil {
		return err
	}
	err := x.planDefinitions(definitions)
	switch {
	case err != nil, x.flag("dry-run"):
		return err
	case x.restoresAll():
		return x.restoreAll()
	}
	return x.restoreQueues()
}

// restoreAll carries out the plan for a whole archive.
func (x *restoration) restoreAll() error {
	planned, _ := json.Marshal(x.plan.Definitions) // what was decoded can be encoded
	d, err := splitDefinitions(planned, x.node.Base.User.Username())
	if err != nil {
		return fail(exitData, "the archive's definitions are invalid: %v", err)
	}
	pause, err := x.pauseLinks()
	if err != nil {
		return err
	}
	if err = x.findExisting(); err == nil { // a link may have brought messages meanwhile
		err = x.importDefinitions(x.ctx, d.early)
	}
	if err != nil {
		return errors.Join(err, pause.undo())
	}
	if x.flag("replace") {
		err = x.empty(d.early)
	}
	if err == nil {
		err = x.loadAll(func(int) error { return nil })
	}
	if err == nil && pause.supported {
		err = x.setPositions(&x.manifest)
	}
	if err == nil {
		err = pause.end(d.links)
	}
	if err != nil {
		return fmt.Errorf("%w\nThe restore is incomplete. %s\nShovels and federation links stay paused until then, or until 'amqpd ctl resume_links'", err, x.advice())
	}
	d.late["global_parameters"] = x.plan.Record.Parameters() // in the same request, which may change the caller's password
	late, _ := json.Marshal(d.late)                          // what was decoded can be encoded
	err = x.importDefinitions(x.ctx, late)
	if err != nil {
		err = fmt.Errorf("%w\nThe messages are restored, but perhaps not your own user and the limits of virtual hosts. %s", err, x.advice())
	}
	return errors.Join(err, x.checkNoneGone())
}

// checkNoneGone returns an error for the sources that disappeared from the node while they were loaded.
func (x *restoration) checkNoneGone() (err error) {
	for name := range x.gone.Range {
		err = errors.Join(err, fmt.Errorf("%s expired or was deleted during the restore, and its messages with it; "+
			"to get them, remove the cause and run the restore again with --replace", name))
	}
	return err
}

// advice says how to repeat a failed restore without losing messages that are not in the archive.
func (x *restoration) advice() string {
	for _, messages := range x.existing {
		if messages > 0 && !x.flag("replace") {
			return "Run it again with --append, which keeps the messages that the node had, and repeats those restored so far."
		}
	}
	return "Run it again with --replace, unless clients have published to its queues meanwhile: --append keeps their messages, and repeats those restored so far."
}

// stagedDefinitions has the definitions of an archive, by when they are imported.
type stagedDefinitions struct {
	early []byte
	links []linkParameter // after the messages
	// late comes last. It has the caller's own user, which the archive may give another password, and the limits of
	// virtual hosts, which may have been set below the number of queues.
	late map[string][]any
}

func splitDefinitions(definitions []byte, user string) (d stagedDefinitions, err error) {
	var sections map[string]json.RawMessage
	if err := json.Unmarshal(definitions, &sections); err != nil {
		return d, err
	}
	d.late = map[string][]any{}
	for _, section := range []string{"users", "parameters"} {
		var items []json.RawMessage
		if err := json.Unmarshal(sections[section], &items); err != nil {
			return d, err
		}
		items = slices.DeleteFunc(items, func(item json.RawMessage) bool {
			var p linkParameter
			_ = json.Unmarshal(item, &p) // the node names what is invalid
			switch {
			case section == "users" && p.Name == user, p.Component == "vhost-limits":
				d.late[section] = append(d.late[section], item)
			case slices.Contains(link.Components, p.Component):
				d.links = append(d.links, p)
			default:
				return false
			}
			return true
		})
		sections[section], _ = json.Marshal(items) // what was decoded can be encoded
	}
	d.early, _ = json.Marshal(sections)
	return d, nil
}

func (x *restoration) importDefinitions(ctx context.Context, definitions []byte) error {
	return x.postDefinitions(ctx, "definitions", definitions)
}

// postDefinitions sends definitions to the route that imports them, or to the one that only tries that.
func (x *restoration) postDefinitions(ctx context.Context, route string, definitions []byte) error {
	err := x.node.do(ctx, http.MethodPost, path(route)+"?server_named=true", bytes.NewReader(definitions), nil)
	if hasStatus(err, http.StatusBadRequest) {
		return fail(exitData, "the node refuses the archive's definitions: %s", err)
	}
	return err
}

// loadAll reads the archive once for each pass that has anything to load. It calls prepare before every pass.
func (x *restoration) loadAll(prepare func(pass int) error) error {
	x.bar = x.newProgress("Restoring", x.manifest.Messages())
	defer x.bar.End()
	for pass := range holdings.Passes {
		if err := prepare(pass); err != nil {
			return err
		}
		mayHaveBlocks := func(s archive.Source) bool {
			h := holdings.HolderOf(s)
			return h.Pass == pass && (s.Messages > 0 || s.Stream || h == holdings.Queue && x.manifest.Details)
		}
		if !slices.ContainsFunc(x.manifest.Sources, mayHaveBlocks) {
			continue
		}
		if err := x.read(func(from io.Reader) error { return x.load(from, pass) }); err != nil {
			return err
		}
	}
	return nil
}

// load sends the blocks of one pass to the node. One goroutine sends all blocks of a source,
// in order.
func (x *restoration) load(from io.Reader, pass int) error {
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
				if err := x.send(ctx, &x.manifest.Sources[block.Source], block, !begun[block.Source]); err != nil {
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
		index, isChosen := x.chosen[block.Source]
		if !isChosen {
			continue
		}
		block.Source = index
		s := x.manifest.Sources[index]
		h := holdings.HolderOf(s)
		ended := isRetiredSource(s) || x.plan.StaysDeleted(importplan.Name{Vhost: s.Vhost, Name: s.Name})
		deleted := ended && s.Messages == 0 // it has only keys or offsets
		if h != nil && h.Pass == pass && !deleted {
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
	appends := to.Stream && x.existing[*to] > 0 && !x.flag("replace")
	target := fmt.Sprintf("%s?first=%t&stream=%t&append=%t", restoreRoute(*to), first, to.Stream, appends)
	switch err := x.postBlock(ctx, target, block.Data, func(alarm error) error {
		x.blocked.Do(func() { x.bar.Note("Waiting: %v", alarm) })
		return nil
	}); {
	case err == nil:
		x.bar.Add(block.Messages, len(block.Data))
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
		case errors.As(err, &refused) && refused.Status != http.StatusServiceUnavailable, time.Now().After(deadline):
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
