package linkrunner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// A restore pauses all links, and leaves those of its archive that reach another broker paused. Both are recorded in
// the definitions, so they outlast a restart and an interrupted restore. A paused link keeps an owner and a status,
// but its run does nothing, and so cleans up nothing upstream when it is deleted.
//
// An operator can also pause a shovel, with meta.PauseShovel. Only Pause ends that: a new definition, a restart of the link
// and the end of a restore do not.

// LinkPaused is the state of a link that waits for the end of a restore, for a closed cluster to reopen, or for the operator.
const LinkPaused = "paused"

const (
	// serviceLinksAtRest reports whether all links of a node have closed their connections for a restore.
	serviceLinksAtRest = "links-at-rest"
	// linkPauseTimeout limits the wait for that. A deleted federation link may clean up for half a minute.
	linkPauseTimeout = 40 * time.Second
)

// errPausedByOperator is the reason of a link that was paused on purpose.
var errPausedByOperator = errors.New("an operator has paused it")

// The other reasons for a pause.
var (
	errLinkRestoring = errors.New("a restore is running or was interrupted; complete it, or run 'amqpd ctl resume_links'")
	errLinkClosed    = errors.New(api.Closed + "; the link starts after 'amqpd standby reopen'")
	errLinkRestored  = errors.New("it was restored from a backup or from the bin, and connects to another broker; restart it, or run 'amqpd ctl resume_links'")
)

// pauseMarkOf returns the hidden parameter that pauses the links of p.
func pauseMarkOf(p *meta.Parameter) meta.Parameter {
	mark := markOf(p)
	mark.Name, mark.Value = "paused-"+mark.Name, []byte("true")
	return mark
}

// PauseCommand returns the command that pauses the links of a parameter, or nil if the parameter is not that of a link. The
// command must follow the one that sets the parameter, in the same commit.
func PauseCommand(p *meta.Parameter) meta.Command {
	switch p.Component {
	case "shovel":
		return meta.PauseShovel{Vhost: p.Vhost, Name: p.Name, Paused: true}
	case "federation-upstream":
		return meta.PutParameter{Parameter: pauseMarkOf(p)}
	}
	return nil
}

// isPaused reports whether p, which may be nil, has a pause mark.
func isPaused(view *meta.View, p *meta.Parameter) bool {
	if p == nil {
		return false
	}
	mark := pauseMarkOf(p)
	_, marked := view.Parameter(mark.Vhost, mark.Component, mark.Name)
	return marked
}

// pause returns why the link may not run, or nil.
func (w *wantedLink) pause(view *meta.View) error {
	switch {
	case view.IsPausedShovel(w.Parameter):
		return errPausedByOperator
	case view.Restoring():
		return errLinkRestoring
	case w.paused:
		return errLinkRestored
	case view.Closed():
		return errLinkClosed
	}
	return nil
}

// BeginRestore pauses all links of the cluster, and waits until they have closed their connections. unfinished
// says that an earlier restore had paused them.
func (r *Runner) BeginRestore(ctx context.Context, apply Apply) (unfinished bool, err error) {
	unfinished = r.node.View().Restoring()
	if err := apply(meta.RecordRestoring(true)); err != nil {
		return unfinished, err
	}
	ctx, cancel := context.WithTimeout(ctx, linkPauseTimeout)
	defer cancel()
	for {
		others, err := peer.AskOthers[bool](r.node, serviceLinksAtRest, linkRequestTimeout, true)
		if err == nil && !slices.Contains(others, false) && r.linksAtRest(true) {
			return unfinished, nil
		}
		select {
		case <-time.After(linkGatePause):
		case <-ctx.Done():
			if !unfinished {
				err = errors.Join(err, r.EndRestore(apply, nil))
			}
			return unfinished, errors.Join(peer.Unavailable("the shovels and federation links did not stop in time"), err)
		}
	}
}

func (r *Runner) linksAtRest(bool) bool { return r.node.View().Restoring() && r.AtRest() }

// AtRest reports whether every link of this node is paused or has ended.
func (r *Runner) AtRest() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.runs {
		if l.pause == nil && !l.over() {
			return false
		}
	}
	return true
}

// LinkPause says whether the links of a parameter are to be paused.
type LinkPause struct {
	Vhost, Component, Name string
	Paused                 bool
}

// EndRestore undoes BeginRestore, after it has paused or resumed the links of some parameters.
func (r *Runner) EndRestore(apply Apply, pauses []LinkPause) error {
	if err := r.SetPauses(apply, pauses); err != nil || !r.node.View().Restoring() {
		return err
	}
	return apply(meta.RecordRestoring(false))
}

// Resume starts all links that a restore has paused, also those of an unfinished restore.
func (r *Runner) Resume(apply Apply) error {
	var all []LinkPause
	view := r.node.View()
	for v := range view.Vhosts() {
		for p := range view.Parameters(v.Name) {
			all = append(all, LinkPause{p.Vhost, p.Component, p.Name, false})
		}
	}
	return r.EndRestore(apply, all)
}

// Pause pauses a dynamic shovel, or resumes it. Resuming also starts a shovel that a restore has left paused.
func (r *Runner) Pause(apply Apply, shovel *meta.Parameter, paused bool) error {
	if r.node.View().IsPausedShovel(shovel) != paused {
		err := apply(meta.PauseShovel{Vhost: shovel.Vhost, Name: shovel.Name, Paused: paused})
		if err != nil {
			return err
		}
	}
	if paused {
		return nil
	}
	return r.resumeLinksOf(apply, shovel)
}

// resumeLinksOf starts the paused links of a parameter, unless a restore is unfinished.
func (r *Runner) resumeLinksOf(apply Apply, p *meta.Parameter) error {
	return r.SetPauses(apply, []LinkPause{{p.Vhost, p.Component, p.Name, false}})
}

// SetPauses sets and deletes pause marks. It skips parameters that do not exist.
func (r *Runner) SetPauses(apply Apply, pauses []LinkPause) error {
	var commands []meta.Command
	view := r.node.View()
	for _, want := range pauses {
		p, exists := view.Parameter(want.Vhost, want.Component, want.Name)
		if !exists || isPaused(view, p) == want.Paused {
			continue
		}
		if mark := pauseMarkOf(p); want.Paused {
			commands = append(commands, meta.PutParameter{Parameter: mark})
		} else {
			commands = append(commands, meta.DeleteParameter{Vhost: mark.Vhost, Component: mark.Component, Name: mark.Name})
		}
	}
	for some := range slices.Chunk(commands, peer.CommandsPerProposal) {
		if err := apply(meta.Batch{Commands: some}); err != nil {
			return fmt.Errorf("pause or resume links: %w", err)
		}
	}
	return nil
}
