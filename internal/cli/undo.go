package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/api"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/binnotes"
	"amqpd/internal/plumbing/terminal"
)

const undoHelp = `Bring back messages that have left without a consumer's acknowledgement, and definitions that were
deleted or overwritten, within a day.

A purge or a deletion is a removal of its own. The other persistent messages that a queue or an
exchange has dropped are its history: those that expired, exceeded a limit, were rejected or
unroutable, and those that amqpd consume has printed.

Without an ID, the command lists the bin, newest first: all virtual hosts, unless --vhost names one.
With an ID, it asks, declares what was deleted, and puts the messages back behind those that the
queue has now. What finds no room stays in the bin, so you can repeat the command. A history's
messages get a fresh TTL, and unroutable ones are routed again. A purged message that has expired
stays in the bin, unless its queue has a dead-letter exchange or you name a queue with --to.

The bindings, policies, users and other definitions that one request, apply, import or restore has
deleted or overwritten are one removal too. Its undo never overwrites a later change, and deletes
nothing. Users and permissions return only with --access, and links return paused.

With filters, an undo brings back only the messages that match. Acknowledged messages, which the bin
keeps under bin-keeps=all, return only with --fate acked. With --forget and filters, the command
needs no ID: it erases the matches from every removal of the virtual host.`

// undoPause is the time between two looks at the progress of an undo.
const undoPause = 500 * time.Millisecond

// undoer is amqpd undo, with its flags.
type undoer struct {
	consent
	to             string
	forget, access bool
	filter         searchFilter
	conditions     url.Values // of the filter
}

func undoCommand() *cobra.Command {
	var u undoer
	cmd := &cobra.Command{
		Use:   "undo [ID]",
		Short: "Bring back lost messages, and deleted or overwritten definitions",
		Long:  undoHelp,
		Example: `  amqpd undo                                     # list what can be brought back
  amqpd undo 3f9c2a71b0de
  amqpd undo 3f9c2a71b0de --to orders.check      # into another queue, to look first
  amqpd undo 3f9c2a71b0de --access               # with its users and permissions
  amqpd undo 3f9c2a71b0de --forget               # erase it now
  amqpd undo 3f9c2a71b0de --fate acked --since 14:00 --until 14:20
  amqpd undo --forget --header customer=7        # erase the matches from every bin`,
	}
	u.filter.addFlags(cmd)
	cmd.Flags().StringVar(&u.to, "to", "", "put the messages into this `queue` or stream, which is declared if it is missing")
	cmd.Flags().BoolVar(&u.forget, "forget", false, "erase the removal or the matches, so that nobody can bring them back")
	cmd.Flags().BoolVar(&u.access, "access", false, "also bring back users and permissions")
	newCommand(u.addFlags(cmd), u.run)
	vhost := cmd.Flags().Lookup("vhost")
	vhost.Usage, vhost.DefValue = "list only the virtual host with this `name`, find the queue of --to there, or give a deleted virtual host this name", ""
	return cmd
}

func (u *undoer) run(c *call, args []string) (err error) {
	if u.conditions, err = u.filter.conditions(c.cmd); err != nil {
		return err
	}
	if err := u.checkFlags(c.cmd, args); err != nil {
		return err
	}
	if len(args) == 0 && u.forget {
		return connected(func(c *call, _ []string) error { return u.eraseMatches(c) })(c, nil)
	}
	if !c.cmd.Flags().Changed("vhost") { // a context must not hide a deleted virtual host, or send messages to another
		c.vhost = ""
	}
	if err := c.connect(); err != nil {
		return err
	}
	if len(args) == 0 {
		return u.list(c)
	}
	r, err := c.findRemoval(args[0])
	if err != nil {
		return err
	}
	isRenamed := r.Kind == api.RemovedVhost && !u.forget
	if u.to == "" && !isRenamed && c.vhost != "" && c.vhost != r.Vhost {
		return fmt.Errorf("the removal %s is not from the virtual host %q; leave out --vhost, or name a queue there with --to", r.ID, c.vhost)
	}
	if u.forget && len(u.conditions) > 0 {
		c.vhost = cmp.Or(r.Vhost, c.vhost, "/")
		u.conditions.Set("removal", r.ID)
		return u.eraseMatches(c)
	}
	if u.forget {
		return u.erase(c, r)
	}
	return u.undo(c, r)
}

func (u *undoer) checkFlags(cmd *cobra.Command, args []string) error {
	given := cmd.Flags().Changed
	erasesMatches := u.forget && len(u.conditions) > 0
	switch {
	case len(args) == 0 && !erasesMatches && (given("to") || u.forget || u.access || u.yes || u.dryRun):
		return usageError("ID is missing; amqpd undo without flags lists the removals with their IDs")
	case len(args) == 0 && !erasesMatches && len(u.conditions) > len(u.conditions["queue"]):
		return usageError("ID is missing; amqpd find with the same filters shows the matches, with the IDs of their removals")
	case len(args) > 0 && args[0] == "":
		return usageError("ID cannot be empty")
	case len(args) > 0 && given("queue"):
		return usageError("--queue only filters the list; --to names a queue for the messages")
	case given("to") && u.forget:
		return usageError("--forget erases the messages, so it cannot obey --to")
	case u.access && (u.forget || given("to")):
		return usageError("--access brings back users and permissions, so it goes neither with --forget nor with --to")
	case given("to") && u.to == "":
		return usageError("--to cannot be empty")
	}
	return nil
}

// listBin is binnotes.List with an error for a broker that has no bin.
func (c *call) listBin(scope binnotes.Scope) (binnotes.Listing, error) {
	l, err := binnotes.List(c.ctx, c.node, scope)
	if nodeclient.HasStatus(err, http.StatusNotFound) && !c.isRabbitMQ() {
		return l, fmt.Errorf("%s has no bin; ask a node that runs amqpd 0.10.0 or later", c.node.Node)
	}
	return l, err
}

func (u *undoer) list(c *call) error {
	l, err := c.listBin(binnotes.Scope{Vhost: c.vhost, Queue: u.filter.queue})
	if err != nil {
		return err
	}
	if len(l.Removals) == 0 && c.vhost != "" && l.Missing == "" { // a deleted virtual host has a removal
		if err := c.checkVhost(); err != nil {
			return err
		}
	}
	if l.Missing != "" {
		c.say("The list lacks what %s may keep, because there was no answer from there.", l.Missing)
	}
	if l.Time == 0 {
		c.say("The bin of %s is off, because bin-time is 0.", c.node.Node)
	}
	switch {
	case c.json:
		return c.printJSON(l.Removals)
	case len(l.Removals) == 0 && c.vhost+u.filter.queue != "":
		c.say("The bin has no such removals.")
	case len(l.Removals) == 0:
		c.say("The bin has nothing that you may read.")
	default:
		omitted := 0
		if c.vhost == "" {
			l.Removals, omitted = withoutClientRoutine(l.Removals)
		}
		printRemovals(c, l.Removals)
		if omitted > 0 {
			c.say("The list leaves out %s by the same clients; --vhost lists all.", terminal.Counted(int64(omitted), "earlier change"))
		}
		for i := range l.Removals {
			for _, sentence := range binnotes.Gaps(&l.Removals[i]) {
				c.say("%s", sentence)
			}
		}
		c.say("To bring one back, run: amqpd undo ID")
	}
	return nil
}

func printRemovals(c *call, removals []api.Removal) {
	table := terminal.NewTable("ID", "REMOVED", "WHAT", "VHOST", "NAME", ">MESSAGES", "BY", "KEPT UNTIL")
	for _, r := range removals {
		what := strings.ReplaceAll(string(r.Reason), "-", " ")
		if r.Reason == api.Deleted {
			what += " " + string(r.Kind)
		}
		if r.Reason == api.Undefined {
			what = fmt.Sprintf("unknown %s on %s", r.Kind, strings.Join(r.Nodes, ", "))
		}
		if r.Reason == api.History && r.Messages > 0 {
			what += ": " + binnotes.Fates(&r)
		}
		if r.Incomplete || r.NotKept > 0 {
			what += " (partly kept)"
		}
		vhost := cmp.Or(r.Vhost, "-")
		if r.VhostReplaced {
			vhost += " (former)"
		}
		name, messages := cmp.Or(r.Queue, "-"), terminal.Number(r.Messages)
		if r.Reason == api.Changed {
			what, messages = cmp.Or(r.Operation, "changed")+": "+binnotes.Types(r.Objects), "-"
		}
		if r.Reason == api.Changed && len(r.Objects) == 1 {
			name = r.Objects[0].Name
		}
		if r.Kind == api.RemovedDirectory {
			what, name, messages = "reset node", strings.Join(r.Nodes, ", "), "-"
		}
		table.Add(r.ID, binnotes.Clock(r.At), what, vhost, name, messages, cmp.Or(r.User, "-"), binnotes.Clock(r.Until))
	}
	table.Print(c.out)
}

func (c *call) findRemoval(id string) (*api.Removal, error) {
	l, err := c.listBin(binnotes.Scope{ID: id})
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(l.Removals, func(r api.Removal) bool { return r.ID == id })
	switch {
	case i >= 0:
		return &l.Removals[i], nil
	case l.Missing != "":
		return nil, fmt.Errorf("no node that answers has the removal %q, but %s may have it; try again when all nodes are back", id, l.Missing)
	}
	if named, _ := c.listBin(binnotes.Scope{Queue: id}); len(named.Removals) > 0 { // after an error the general answer follows
		return nil, fmt.Errorf("%q is a name, but the command needs the ID of a removal; to list those, run: amqpd undo --queue %s", id, terminal.ShellWord(id))
	}
	return nil, fmt.Errorf("the bin has no removal %q that you may read: it may have been undone or forgotten, or its time is over; amqpd undo lists the bin", id)
}

// confirmIn is confirm for a change in a virtual host that the command line does not name. vhost may be "" if it is not known.
func (c *call) confirmIn(vhost string, k consent, p plan) (bool, error) {
	if vhost != "" {
		c.where = place(c.node.ClusterName(c.ctx), "virtual host "+vhost)
	}
	return c.confirm(k, p)
}

func (u *undoer) erase(c *call, r *api.Removal) error {
	p := plan{question: "Erase the removal?", losses: []string{"This erases " + binnotes.Contents(r) + ". Nobody can undo that."}, preview: r}
	if r.Reason == api.Deleted {
		p.losses = append(p.losses, fmt.Sprintf("It also erases the earlier removals and the histories of that %s.", r.Kind))
	}
	if proceed, err := c.confirmIn(r.Vhost, u.consent, p); !proceed {
		return err
	}
	if err := c.do(http.MethodDelete, path("bin", r.ID), nil, nil); err != nil {
		return err
	}
	return c.report(r, "Erased %s.", binnotes.Contents(r))
}

func (u *undoer) undo(c *call, r *api.Removal) error {
	switch {
	case r.Kind == api.RemovedDirectory:
		return u.showSteps(c, r)
	case u.to == "" && r.Reason == api.Undefined:
		return fmt.Errorf("the %s of these messages is not known, so name one with --to", r.Kind)
	case u.to != "" && r.Reason == api.Changed:
		return errors.New("the removal has definitions and no messages, so the command cannot obey --to")
	case u.to != "" && r.Kind == api.RemovedVhost:
		return errors.New("the messages of a virtual host return to their own queues, so the command cannot obey --to; --vhost gives it another name")
	}
	p := u.plan(r, cmp.Or(c.vhost, r.Vhost))
	if err := u.addDefinitions(c, r, &p); err != nil {
		return err
	}
	if err := u.addMatches(c, r, &p); err != nil {
		return err
	}
	if proceed, err := c.confirmIn(cmp.Or(c.vhost, r.Vhost), u.consent, p); !proceed {
		return err
	}
	done, err := u.send(c, r)
	if err != nil {
		return err
	}
	var counts []string
	if done.Returned > 0 || r.Reason != api.Changed {
		counts = append(counts, terminal.Counted(done.Returned, "message"))
	}
	if done.Retained > 0 {
		counts = append(counts, terminal.Counted(done.Retained, "retained message"))
	}
	if done.Declared > 0 || r.Reason == api.Changed {
		counts = append(counts, terminal.Counted(int64(done.Declared), "definition"))
	}
	if err := c.report(done, "Brought back %s.", strings.Join(counts, " and ")); err != nil {
		return err
	}
	noteUndone(c, r, done)
	switch shortfall := done.Shortfall(); {
	case done.Left > 0 || len(done.Problems) > 0 || len(done.Skipped) > 0:
		return fmt.Errorf("the undo is not complete: %s. Once that is resolved, the same command continues with what amqpd undo still lists", shortfall)
	case shortfall != "":
		return fmt.Errorf("the undo is not complete: %s", shortfall)
	}
	return nil
}

// showSteps is undo for a data directory.
func (u *undoer) showSteps(c *call, r *api.Removal) error {
	if u.to != "" {
		return errors.New("a data directory cannot go to a queue, so the command cannot obey --to")
	}
	if c.json {
		return c.printJSON(r)
	}
	c.say("Nothing has changed: a running node cannot take back %s. These steps bring the messages back:", binnotes.Contents(r))
	for _, step := range r.Steps {
		fmt.Fprintln(c.out, terminal.Printable(step))
	}
	return nil
}

// plan describes the undo of a removal into a virtual host.
func (u *undoer) plan(r *api.Removal, vhost string) plan {
	p := plan{question: "Undo the removal?", preview: r}
	switch {
	case u.to == "" && (len(u.conditions) > 0 || r.Fates[api.Acked] > 0):
		p.effects = append(p.effects, "The bin has "+binnotes.Contents(r)+".")
	case u.to == "":
		p.effects = append(p.effects, "This brings back "+binnotes.Contents(r)+".")
	case r.Kind == api.RemovedStream:
		p.effects = append(p.effects, fmt.Sprintf("The bin has %s. The messages go to the stream %q, which is declared if it is missing.", binnotes.Contents(r), u.to))
	default:
		p.effects = append(p.effects, fmt.Sprintf("The bin has %s. The messages go to the queue %q, which is declared if it is missing.", binnotes.Contents(r), u.to))
	}
	if r.Kind == api.RemovedStream && r.Messages > 0 && (u.to != "" || !r.NeedsTarget()) {
		p.effects = append(p.effects, "The messages keep their offsets, so the stream refuses publishes until all are back.")
	}
	p.effects = append(p.effects, binnotes.Gaps(r)...)
	if r.Messages > 0 && r.Kind != api.RemovedStream {
		p.losses = append(p.losses, "Consumers will get these messages, even those that an application or a restore has added again since, unless the queue deduplicates.")
	}
	if r.VhostReplaced && r.Reason == api.Changed {
		p.losses = append(p.losses, "A virtual host of these definitions was deleted since. Go on only if the one that has its name now is for the same people.")
	} else if r.VhostReplaced && vhost == r.Vhost {
		p.losses = append(p.losses, fmt.Sprintf("The virtual host %q was deleted since, and its name now belongs to a new one, which may have other users. "+
			"To keep the messages from those, name another virtual host with --vhost. If an earlier undo has created it, go on.", r.Vhost))
	}
	if r.Reason == api.Undefined {
		p.losses = append(p.losses, "If the "+string(r.Kind)+" had replicas, this may be a stale copy of messages that were consumed, or that another removal has too.")
	}
	switch isDropped := r.Reason == api.History || r.Reason == api.DeadLetters; {
	case u.to != "":
	case isDropped && r.Kind == api.RemovedExchange:
		p.losses = append(p.losses, "The exchange routes these messages again, so bind a queue to it first.")
	case isDropped:
		p.losses = append(p.losses, "Fix the cause first, such as a TTL, a limit, a missing binding or a failing consumer. Otherwise these messages stay or end in the bin.")
	case r.NeedsTarget():
		p.losses = append(p.losses, "These messages keep their offsets, so they cannot return while the stream exists. Name another stream with --to.")
	case r.Reason == api.LimitLowered:
		p.losses = append(p.losses, "Raise the queue's limit first, if it is still too low. Only the messages that fit return, and the others stay in the bin.")
	}
	return p
}

// request returns the body of the undo and of its preview.
func (u *undoer) request(c *call) object {
	request := object{}
	if u.to != "" {
		request["to"] = u.to
	}
	if c.vhost != "" {
		request["vhost"] = c.vhost
	}
	if u.access {
		request["access"] = true
	}
	if len(u.conditions) > 0 {
		request["filter"] = u.conditions
	}
	return request
}

// send asks the node for the undo, and waits for any time. The node stops when the request ends.
func (u *undoer) send(c *call, r *api.Removal) (*api.Undone, error) {
	ctx, stop := signal.NotifyContext(c.ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	endProgress := func() {}
	if r.Messages > 0 && len(u.conditions) == 0 && r.Fates[api.Acked] == 0 { // otherwise the size of the removal says nothing about the undo
		endProgress = showUndoProgress(ctx, c, r)
	}
	done := new(api.Undone)
	err := c.node.Do(ctx, http.MethodPost, path("bin", r.ID, "undo"), u.request(c), done)
	endProgress()
	var refusal *nodeclient.Error
	switch {
	case err == nil:
		return done, nil
	case ctx.Err() != nil:
		return nil, errors.New("the undo was interrupted, and the node stops it within a few seconds; what has not returned by then is still in the bin, so repeat the command")
	case !errors.As(err, &refusal):
		return nil, fmt.Errorf("the node did not answer (%w); what has not returned is still in the bin, so repeat the command", nodeclient.WithoutURL(err))
	case refusal.Status == http.StatusConflict:
		return done, json.Unmarshal(refusal.Body, done)
	}
	return nil, err
}

// showUndoProgress follows how a removal shrinks, until end is called.
func showUndoProgress(ctx context.Context, c *call, r *api.Removal) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	bar, ended := terminal.NewSteps(c.errOut, "Undoing", "message"), make(chan struct{})
	look := func(ctx context.Context) {
		l, err := binnotes.List(ctx, c.node, binnotes.Scope{Vhost: r.Vhost, Queue: r.Queue, ID: r.ID})
		if err != nil || l.Missing != "" {
			return
		}
		left := int64(0)
		if i := slices.IndexFunc(l.Removals, func(now api.Removal) bool { return now.ID == r.ID }); i >= 0 {
			left = l.Removals[i].Messages
		}
		bar.Set(max(r.Messages-left, 0), r.Messages)
	}
	go func() {
		defer close(ended)
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(undoPause):
				look(ctx)
			}
		}
	}()
	return func() {
		cancel()
		<-ended
		if bar.Done() > 0 {
			look(c.ctx)
		}
		bar.End()
	}
}

// noteUndone says what the person still has to know or do after an undo.
func noteUndone(c *call, r *api.Removal, done *api.Undone) {
	if done.Expired > 0 {
		c.say("The TTL of %s had run out, so the queue has dead-lettered them at once.", terminal.Counted(done.Expired, "message"))
	}
	if done.Continued {
		c.say("This has continued an interrupted replay with the same filters, so it has left out what was acknowledged since that began.")
	}
	if done.RolledBack > 0 {
		c.say("The undo has dropped %s whose rollback was confirmed meanwhile.", terminal.Counted(done.RolledBack, "message"))
	}
	if r.NotKept > 0 {
		c.say("%s", binnotes.Gaps(r)[0])
	}
	noteDefinitions(c, done)
}
