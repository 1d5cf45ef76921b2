package restore

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"amqpd/internal/archive"
	"amqpd/internal/backup"
	"amqpd/internal/holdings"
	"amqpd/internal/importer"
	"amqpd/internal/importplan"
	"amqpd/internal/link"
	"amqpd/internal/nodeclient"
	"amqpd/internal/operation"
	"amqpd/internal/terminal"
)

const (
	// restorers is how many queues are loaded at the same time, so that small ones share syncs.
	restorers = 8
	// maxWindow limits the memory that a compressed archive may ask for, in bytes.
	maxWindow = 128 << 20
	// mostNamed limits the queues that an error names.
	mostNamed = 10
)

// Options says what is restored, and how.
type Options struct {
	importer.Choices
	Path string // of the archive, or "-" for standard input
	// Archive opens the archive, as often as it is read. If it is set, Path only names the archive in messages.
	Archive func() (io.ReadCloser, error)
	Vhost   string   // the only virtual host that changes, or "" for all
	Queues  []string // the only queues that change, in Vhost or else in "/"

	Check   bool // only verify the archive, without a node
	Replace bool // purge the archive's queues first
	Append  bool // add the messages behind those that are there
	Links   bool // also start the links to other brokers

	// Agree is called before Replace purges anything, with a line for each purge. If it returns an error, nothing changes.
	// It may be nil.
	Agree func(purges []string) error
	// BeforeChanges is called when all checks have passed. BeforeLogins is called when the messages and links of a whole archive
	// are restored, but not yet the caller's own user. An error of either ends the restore. Both may be nil.
	BeforeChanges, BeforeLogins func() error
}

// Incomplete is the error of a restore that has begun to change the target.
type Incomplete struct {
	Cause  error
	Advice string // what the target has now, and how to go on
}

// Error returns the cause and the advice.
func (e *Incomplete) Error() string { return e.Cause.Error() + "\n" + e.Advice }

// Unwrap returns the cause.
func (e *Incomplete) Unwrap() error { return e.Cause }

// callHook calls a function of Options, unless it is nil.
func callHook(hook func() error) error {
	if hook == nil {
		return nil
	}
	return hook()
}

// restoration is one run of amqpd restore.
type restoration struct {
	*operation.Run
	Options
	manifest archive.Manifest // with only the sources that are restored
	chosen   map[int]int      // the index in manifest.Sources, by a source's index in the archive
	bytes    []int64          // an upper bound of the size of each source's messages, by the index in manifest.Sources
	plan     *importplan.Plan
	bar      *terminal.Progress
	queues   map[queueKey]targetQueue // the target's, before the restore
	existing map[archive.Source]int64 // the sources that the target had, with their messages there
	blocked  sync.Once                // reports an alarm
	gone     sync.Map                 // the names of the sources that the node does not have

	retiredCopies []queueKey // the archive's retired queues that the target has too, by their names there
	unbound       []string   // the bindings that --queue leaves out, because their exchanges are gone
	unknownUsers  []string   // the users whose permissions --vhost leaves out, because the target lacks those users
}

// Restore verifies an archive, and loads it into the node to which run is connected. It returns the number of messages
// that it has restored, or that a dry run would restore.
func Restore(run *operation.Run, o Options) (messages int64, err error) {
	x := &restoration{Run: run, Options: o}
	if x.Archive == nil {
		file, err := x.openArchive(x.Path)
		if err != nil {
			return 0, operation.Fail(operation.ExitData, "%v", err)
		}
		defer file.Close()
		x.Archive = func() (io.ReadCloser, error) { return io.NopCloser(io.NewSectionReader(file, 0, math.MaxInt64)), nil }
	}
	var checked *archive.Reader
	err = x.read(func(from io.Reader) (err error) {
		checked, err = backup.Verify(run, "Checking", from)
		return err
	})
	if err != nil {
		return 0, operation.Fail(operation.ExitData, "%s is not a complete amqpd backup: %v. Nothing was changed.", x.Path, err)
	}
	if checked.Manifest.StateOnly {
		return 0, operation.Fail(operation.ExitData, "%s is an export for a migration, which has no messages. Nothing was changed.", x.Path)
	}
	if checked.Manifest.Increment != nil {
		return 0, operation.Fail(operation.ExitData, "%s is an increment for a standby, and no backup. Nothing was changed.", x.Path)
	}
	messages = x.chooseSources(checked)
	backup.WarnOfGaps(x.Err, checked)
	x.Banner("The archive is intact. It has %s, of %s at %s.", backup.Contents(checked), x.manifest.Cluster, x.manifest.Created.Format(time.RFC3339))
	definitions, err := x.chooseDefinitions(checked.Definitions)
	if err != nil {
		return 0, err
	}
	if err := x.checkWanted(definitions); err != nil {
		return 0, err
	}
	switch {
	case !x.restoresDefinitions():
		x.Banner("It has %s for %s.", terminal.Counted(messages, "message"), importplan.List("queue", x.queueVhost(), x.Queues, mostNamed))
	case x.Vhost != "":
		x.Banner("It has %s for vhost '%s'.", terminal.Counted(messages, "message"), x.Vhost)
	}
	if x.Check {
		return messages, nil
	}
	if err := x.restore(definitions); err != nil {
		return 0, err
	}
	x.warnOfOmissions()
	if x.DryRun {
		return messages, nil
	}
	return x.bar.Done(), nil
}

// openArchive opens a file so that it can be read twice. A pipe is first copied to a temporary file.
func (x *restoration) openArchive(name string) (*os.File, error) {
	from := x.In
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
	defer context.AfterFunc(x.Ctx, func() { _ = spool.Close() })()
	if _, err := io.Copy(spool, from); err != nil {
		_ = spool.Close()
		return nil, err
	}
	return spool, nil
}

var zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}

// read passes the archive to use, from its start, and decompressed if it is compressed.
func (x *restoration) read(use func(io.Reader) error) error {
	opened, err := x.Archive()
	if err != nil {
		return err
	}
	defer opened.Close()
	from := bufio.NewReaderSize(opened, 256<<10)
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
	if err := x.Node.Do(x.Ctx, http.MethodHead, "/api/backup", nil, nil); nodeclient.HasStatus(err, http.StatusNotFound) {
		return fmt.Errorf("%s cannot restore backups: it needs a later version of amqpd", x.Node.Node)
	} else if err != nil {
		return err
	}
	err := x.planDefinitions(definitions)
	if err != nil || x.DryRun {
		return err
	}
	if err := x.askBeforePurges(); err != nil {
		return err
	}
	if err := callHook(x.BeforeChanges); err != nil {
		return err
	}
	if x.restoresDefinitions() {
		return x.restoreAll()
	}
	return x.restoreQueues()
}

// restoreAll carries out the plan for a whole archive, or for one virtual host.
func (x *restoration) restoreAll() error {
	planned, _ := json.Marshal(x.plan.Definitions) // what was decoded can be encoded
	d, err := splitDefinitions(planned, x.Node.Base.User.Username())
	if err != nil {
		return operation.Fail(operation.ExitData, "the archive's definitions are invalid: %v", err)
	}
	pause, err := x.pauseLinks()
	if err != nil {
		return err
	}
	if err = x.findExisting(); err == nil { // a link may have brought messages meanwhile
		err = x.importDefinitions(x.Ctx, d.early)
	}
	if err != nil {
		return errors.Join(err, pause.undo())
	}
	if x.Replace {
		err = x.empty(d.early)
	}
	if err == nil {
		err = x.loadAll(func(int) error { return nil })
	}
	if err == nil && pause.supported {
		err = importer.SetPositions(x.Run, &x.manifest)
	}
	if err == nil {
		err = pause.end(d.links)
	}
	if err == nil {
		err = callHook(x.BeforeLogins)
	}
	if err != nil {
		return &Incomplete{err, "The restore is incomplete. " + x.advice() + "\nShovels and federation links stay paused until then, or until 'amqpd ctl resume_links'"}
	}
	d.late["global_parameters"] = x.plan.Record.Parameters() // in the same request, which may change the caller's password
	late, _ := json.Marshal(d.late)                          // what was decoded can be encoded
	err = explainRefusal(x.postDefinitions(x.Ctx, importRoute, late))
	if err != nil {
		err = &Incomplete{fmt.Errorf("%w\nThe messages are restored, but perhaps not your own user and the limits of virtual hosts", err), x.advice()}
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
	again := "Run it again with "
	if x.Vhost != "" {
		again += "the same --vhost and "
	}
	for _, messages := range x.existing {
		if messages > 0 && !x.Replace {
			return again + "--append, which keeps the messages that the node had, and repeats those restored so far."
		}
	}
	return again + "--replace, unless clients have published to its queues meanwhile: --append keeps their messages, and repeats those restored so far."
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

// loadAll reads the archive once for each pass that has anything to load. It calls prepare before every pass.
func (x *restoration) loadAll(prepare func(pass int) error) error {
	x.bar = x.NewProgress("Restoring", x.manifest.Messages())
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
	ctx, fail := context.WithCancelCause(x.Ctx)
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
		ended := importer.IsRetiredSource(s) || x.plan.StaysDeleted(importplan.Name{Vhost: s.Vhost, Name: s.Name})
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
	appends := to.Stream && x.existing[*to] > 0 && !x.Replace
	target := fmt.Sprintf("%s?first=%t&stream=%t&append=%t", importer.RestoreRoute(*to), first, to.Stream, appends)
	switch err := importer.PostBlock(ctx, x.Node, target, block.Data, func(alarm error) error {
		x.blocked.Do(func() { x.bar.Note("Waiting: %v", alarm) })
		return nil
	}); {
	case err == nil:
		x.bar.Add(block.Messages, len(block.Data))
	case nodeclient.HasStatus(err, http.StatusNotFound):
		x.gone.Store(to.String(), nil)
	case ctx.Err() != nil:
		return context.Cause(ctx)
	default:
		return fmt.Errorf("cannot restore %s: %w", to, err)
	}
	return nil
}
