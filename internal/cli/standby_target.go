package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/operation"
	"amqpd/internal/cli/restore"
	"amqpd/internal/cli/standby"
	"amqpd/internal/plumbing/terminal"
)

const (
	// loadingReason is why the target of a promotion or a switchover is closed until it has all messages. No client can have
	// published to a cluster that is closed for this reason, so a repeated command may purge what an interrupted one has loaded.
	loadingReason = "the copy of a standby is being loaded; if that was interrupted, repeat amqpd standby promote or switch"
	// countWait is how long the target may take to report the messages that it has got.
	countWait = 10 * time.Second
)

// closedState is the answer of standby.ClosedRoute.
type closedState struct {
	Closed bool
	Reason string
}

// newSite is the cluster that takes the primary's place in a promotion or a switchover.
type newSite struct {
	*call
	run     *operation.Run
	dir     string
	discard bool // see importer.Choices

	isLoading bool // the cluster is closed with loadingReason
	mayBeOpen bool // it has all messages, and has been told to open
}

// withNamedTarget corrects the help of a command that calls connectToNewSite, which reads no variables.
func withNamedTarget(cmd *cobra.Command) *cobra.Command {
	for _, name := range nodeclient.Flags {
		flag := cmd.Flags().Lookup(name)
		flag.Usage, _, _ = strings.Cut(flag.Usage, " (or ")
	}
	return cmd
}

// connectToNewSite connects to the target, and locks the directory against a second command of this kind. The caller ends that
// and the handling of signals with stop.
func (c *call) connectToNewSite(dir string, discard bool) (site *newSite, stop func(), err error) {
	if c.target.URL == "" && c.target.DataDir == "" { // on the standby's machine, AMQPD_URL usually names the primary
		return nil, nil, usageError("name the cluster that takes the primary's place with --url, --context or --data-dir; this command reads no variable for that")
	}
	if err := c.connect(); err != nil {
		return nil, nil, err
	}
	release, err := standby.LockForMove(dir)
	if err != nil {
		return nil, nil, err
	}
	c.node.BeginOperation(c.cmd.Name(), "")
	run := &operation.Run{Ctx: c.ctx, Node: c.node, Out: c.errOut, Err: c.errOut, NoBanners: true}
	stopSignals := run.EndOnSignal()
	stop = func() {
		stopSignals()
		release()
	}
	c.ctx = run.Ctx
	return &newSite{call: c, run: run, dir: dir, discard: discard}, stop, nil
}

// lastMove returns the target's record of the move that has made it the working site, or nil.
func (s *newSite) lastMove() (move *standby.Move, err error) {
	progress, err := restore.ReadProgress(s.run)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(progress.Move, &move)
	return move, err
}

// finishedMove returns the record of a move from the directory's primary, if that move has made the target the working site.
// It fails if the target works in place of another primary. It also sets isLoading.
func (s *newSite) finishedMove(d *standby.Directory) (*standby.Move, error) {
	move, err := s.lastMove()
	if err != nil {
		return nil, err
	}
	var state closedState
	err = s.persist(func() error { return s.get(standby.ClosedRoute, &state) })
	s.isLoading = state.Closed && state.Reason == loadingReason
	switch {
	case err != nil || move == nil || state.Closed: // a closed site that has once taken over may do so again
		return nil, err
	case slices.ContainsFunc(d.Points(), move.IsFrom):
		return move, nil
	}
	if err := s.checkNotPrimary(d); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("the target %s is a working site that has taken the place of another primary, so nothing was changed. "+
		"If it is not needed any more, start it with empty data directories", s.node.ClusterName(s.ctx))
}

// checkNotPrimary fails if the target is the cluster that the directory is a copy of.
func (s *newSite) checkNotPrimary(d *standby.Directory) error {
	status, _ := d.Status(s.ctx)
	return s.persist(func() error {
		isPrimary, err := status.IsPrimary(s.ctx, s.node)
		if isPrimary {
			return errors.New("the target is the primary itself, so nothing was changed; --url names the empty cluster that takes the primary's place")
		}
		return err
	})
}

// checkFirstMove fails if the copy has opened another site. Both would then serve the same messages.
func (s *newSite) checkFirstMove() error {
	earlier := standby.LastMove(s.dir)
	if earlier == "" || s.isLoading {
		return nil
	}
	return fmt.Errorf("this copy has already been loaded into the cluster %s, and would now open a second site, so nothing was changed. "+
		"For a rehearsal or a test system, use amqpd restore %s. If that cluster is no longer in use, delete %s", earlier, s.dir, standby.MoveNote(s.dir))
}

// primaryIsOpen asks the primary, through the running standby, whether it admits clients.
func (s *newSite) primaryIsOpen() (bool, error) {
	var state closedState
	err := standby.Reach(s.dir).Closed(s.ctx, http.MethodGet, nil, &state)
	return err == nil && !state.Closed, err
}

// persist repeats a request while a proxy answers in place of the target.
func (s *newSite) persist(request func() error) error { return importer.Persist(s.ctx, request) }

// check fails if the target could not take a point. It returns warnings, and changes nothing.
func (s *newSite) check(e *standby.Export) (warnings []string, err error) {
	if s.isLoading { // its disk has a part of the point already
		return []string{"An earlier promotion or switchover to this cluster was interrupted. What that has loaded will be replaced."}, nil
	}
	if err := s.checkEmpty(); err != nil {
		return nil, err
	}
	return s.checkDisks(e.NeededBytes)
}

func (s *newSite) takeCensus() (census *importer.Census, err error) {
	err = s.persist(func() error {
		census, err = importer.TakeCensus(s.ctx, s.node)
		return err
	})
	return census, err
}

func (s *newSite) checkEmpty() error {
	census, err := s.takeCensus()
	if err != nil {
		return err
	}
	var used []string
	for source, counts := range census.Held {
		if counts.Messages() > 0 {
			used = append(used, source.String())
		}
	}
	if len(used) > 0 {
		return fmt.Errorf("the target %s must have no messages, but has some in %s, such as %s; nothing was changed. Check that it is the right cluster. "+
			"If its messages are not needed, as after a rehearsal, start it with empty data directories",
			s.node.ClusterName(s.ctx), terminal.Counted(int64(len(used)), "queue"), slices.Min(used))
	}
	return nil
}

// checkDisks fails if all disks together cannot hold one replica of everything, and warns if a single disk cannot.
func (s *newSite) checkDisks(needed int64) (warnings []string, err error) {
	var nodes []struct {
		Name  string
		Free  *int64 `json:"disk_free"`
		Limit int64  `json:"disk_free_limit"`
	}
	err = s.persist(func() error { return s.get("/api/nodes?columns=name,disk_free,disk_free_limit", &nodes) })
	if err != nil {
		return nil, err
	}
	total := int64(0)
	for _, n := range nodes {
		if n.Free == nil {
			continue
		}
		room := max(*n.Free-n.Limit, 0)
		total += room
		if room < needed {
			warnings = append(warnings, fmt.Sprintf("The node %s has room for %s, and a replica of every queue takes %s.", n.Name, terminal.Size(room), terminal.Size(needed)))
		}
	}
	if total < needed {
		return nil, fmt.Errorf("the target's disks have room for %s, but the messages take %s; nothing was changed", terminal.Size(total), terminal.Size(needed))
	}
	return warnings, nil
}

// options returns those of the restore of a point.
func (s *newSite) options(e *standby.Export) restore.Options {
	return restore.Options{
		Choices: importer.Choices{Discard: s.discard, Overwrite: true}, Path: s.dir, Archive: e.Open, Replace: true, Links: true,
		Move: standby.Move{Primary: e.Primary(), Point: e.Time},
	}
}

// try makes all checks of a restore, which reads the whole point.
func (s *newSite) try(e *standby.Export) error {
	o := s.options(e)
	o.DryRun = true
	_, err := restore.Restore(s.run, o)
	return s.inOneLine(err)
}

// load closes the target, restores a point, compares the counts, and opens the target. isLast says that the primary has had
// nothing after that point.
func (s *newSite) load(d *standby.Directory, e *standby.Export, isLast bool) (messages int64, err error) {
	o, name := s.options(e), s.node.ClusterName(s.ctx) // the restore gives the cluster the primary's name
	o.Exact = isLast
	o.BeforeChanges = func() error {
		wasLoading := s.isLoading
		err := s.persist(func() error { return s.do(http.MethodPut, standby.ClosedRoute, object{"reason": loadingReason}, nil) })
		if err != nil {
			return err
		}
		s.isLoading = true
		if wasLoading {
			return nil
		}
		err = s.checkEmpty() // a client may have published since the first check
		if err != nil && s.persist(func() error { return s.do(http.MethodDelete, standby.ClosedRoute, nil, nil) }) == nil {
			s.isLoading = false
		}
		return err
	}
	o.BeforeOpening = func() error {
		if err := s.compareCounts(e); err != nil {
			return err
		}
		if err := d.NoteMove(name, e.Point); err != nil {
			s.say("Warning: the directory cannot record this, which amqpd standby recover would need: %v", err)
		}
		s.mayBeOpen = true // even a request that fails may have taken effect
		return nil
	}
	result, err := restore.Restore(s.run, o)
	return result.Messages, s.inOneLine(err)
}

// compareCounts fails if a queue of the target has fewer messages than the point, although none of them can have expired.
func (s *newSite) compareCounts(e *standby.Export) error {
	var short string
	err := s.run.Wait(countWait, func() (bool, error) {
		census, err := s.takeCensus()
		if err != nil {
			return false, err
		}
		short = ""
		for _, source := range e.Sources {
			key := source.Source
			key.Messages = 0
			mayShrink := source.Expires || s.discard || key.InTable() || importer.IsRetiredSource(key)
			counts, isCounted := census.Held[key] // the delayed messages that wait for a stream are not
			if found := counts.Messages(); isCounted && !mayShrink && found < source.Messages-source.Damaged {
				short = fmt.Sprintf("%s has %s on the target, but %s in the point", key, terminal.Counted(found, "message"), terminal.Number(source.Messages))
			}
		}
		return short == "", nil
	})
	if errors.Is(err, context.DeadlineExceeded) && short != "" {
		return errors.New(short)
	}
	return err
}

// inOneLine joins the lines of a restore's error. It leaves out the advice that is meant for amqpd restore.
func (s *newSite) inOneLine(err error) error {
	if err == nil {
		return nil
	}
	if incomplete := (*restore.Incomplete)(nil); errors.As(err, &incomplete) {
		err = incomplete.Cause
	}
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	return errors.New(strings.TrimSuffix(text, "."))
}
