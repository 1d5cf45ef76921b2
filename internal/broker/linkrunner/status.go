package linkrunner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// The services that list a node's links, and restart one of them.
const (
	serviceLinks       = "links"
	serviceRestartLink = "restart-link"
)

// linkRequestTimeout limits a request to those services.
const linkRequestTimeout = 2 * time.Second

// LinkStarting is the state of a link until it reports another, also while it waits for a node.
const LinkStarting = "starting"

// LinkStatus describes a link.
type LinkStatus struct {
	Kind, Vhost, Name string
	Static            bool   // from the configuration of Node
	Node              string // name of the node that runs it, or "" if none does
	State             string // LinkStarting, or what the link reported
	Since             time.Time
	Paused            bool   // it does not publish, because its node has no lease
	Error             string // the last error, which may be older than State; "" if there was none
	ErrorAt           time.Time
	Details           map[string]string // specific to the kind
	Counters          map[string]int64  // likewise; they begin at 0 with each run, but see LinkKind.Continue
}

func (s *LinkStatus) key() linkKey {
	return linkKey{meta.LinkKey{Vhost: s.Vhost, Kind: s.Kind, Name: s.Name}, s.Static}
}

// PausedByOperator reports whether the link does nothing because somebody wants that.
func (s *LinkStatus) PausedByOperator() bool {
	return s.State == LinkPaused && s.Error == errPausedByOperator.Error()
}

// status returns the status of a link that does not run yet.
func (w *wantedLink) status(key linkKey) LinkStatus {
	return LinkStatus{
		Kind: key.Kind, Vhost: key.Vhost, Name: key.Name, Static: key.static, State: LinkStarting, Since: w.since, Details: w.Details,
	}
}

func (l *LinkRun) currentStatus() LinkStatus {
	l.mu.Lock()
	s, describe := l.status, l.describe
	l.mu.Unlock()
	s.Paused, s.Details, s.Counters = !l.Leased(), map[string]string{}, map[string]int64{}
	maps.Copy(s.Details, l.Details)
	if describe != nil {
		describe(&s)
	}
	if l.earlier != nil && l.kind.Continue != nil {
		l.kind.Continue(&s, l.earlier)
	}
	return s
}

// Local returns the statuses of the links that run on this node, in no order.
func (r *Runner) Local() []LinkStatus {
	r.mu.Lock()
	runs := slices.Collect(maps.Values(r.runs))
	r.mu.Unlock()
	list := make([]LinkStatus, 0, len(runs))
	for _, l := range runs {
		if l.ctx.Err() == nil {
			list = append(list, l.currentStatus())
		}
	}
	return list
}

// All returns the statuses of the links of all nodes, sorted by virtual host, kind and name. Each
// defined link has one, whether or not it runs, and a static link has one for each node that has it. The
// maps in them must not be modified.
func (r *Runner) All() []LinkStatus {
	r.mu.Lock()
	view := r.derive()
	rows := make(map[linkKey]LinkStatus, len(r.wanted))
	for key, w := range r.wanted {
		if !key.static {
			rows[key] = r.awaitedStatus(view, key, w)
		}
	}
	r.mu.Unlock()
	var list []LinkStatus
	for _, s := range r.reportedLinks(view) {
		if s.Static {
			list = append(list, s)
		} else if row, defined := rows[s.key()]; defined && row.Node == s.Node { // not that of a former owner
			rows[s.key()] = s
		}
	}
	list = slices.AppendSeq(list, maps.Values(rows))
	slices.SortFunc(list, func(a, b LinkStatus) int {
		return cmp.Or(a.key().Compare(b.key().LinkKey), staticLast(a.Static, b.Static), cmp.Compare(a.Node, b.Node))
	})
	return list
}

// awaitedStatus returns the status to show for a link if its node reports none.
func (r *Runner) awaitedStatus(view *meta.View, key linkKey, w *wantedLink) LinkStatus {
	s := w.status(key)
	switch l, owned := view.Link(key.LinkKey); {
	case r.node.Single():
		s.Node = r.node.Name()
	case owned && view.OwnerRuns(l):
		s.Node = r.node.NameOf(l.Node)
	case w.Pinned:
		if n := queueLeader(view, w.Vhost, w.Queue); n != nil {
			s.Node = n.Name
		}
	}
	return s
}

// reportedLinks returns the links of all nodes that answer.
func (r *Runner) reportedLinks(view *meta.View) []LinkStatus {
	list := r.Local()
	if r.node.Single() {
		return list
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for n := range view.Nodes() {
		if n.Alive && n.ID != r.node.ID() {
			asking.Go(func() {
				theirs, _ := peer.Ask[[]LinkStatus](r.node, n.ID, serviceLinks, linkRequestTimeout, true)
				mu.Lock()
				defer mu.Unlock()
				list = append(list, theirs...)
			})
		}
	}
	asking.Wait()
	return list
}

// Restart ends the run of a link that is listed, which then starts again. A link that no node
// runs is about to start anyway. One that a restore has left paused is resumed, with the others of its parameter.
// An error means that its node or the cluster did not answer.
func (r *Runner) Restart(apply Apply, s LinkStatus) error {
	s = LinkStatus{Kind: s.Kind, Vhost: s.Vhost, Name: s.Name, Static: s.Static, Node: s.Node}
	if n, member := r.node.View().NodeNamed(s.Node); !member || n.ID == r.node.ID() {
		r.restartLocalLink(s)
	} else if _, err := peer.Ask[bool](r.node, n.ID, serviceRestartLink, linkRequestTimeout, s); err != nil {
		return fmt.Errorf("node '%s' did not answer: %w", s.Node, err)
	}
	r.mu.Lock()
	w := r.wanted[s.key()]
	r.mu.Unlock()
	if w != nil && w.paused {
		if err := r.resumeLinksOf(apply, w.Parameter); err != nil {
			return err
		}
	}
	return nil
}

// restartLocalLink reports whether this node was running the link.
func (r *Runner) restartLocalLink(s LinkStatus) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.runs[s.key()]
	if l != nil {
		l.end(errLinkChanged)
		r.wake()
	}
	return l != nil
}

// staticLast orders a derived link before a static one.
func staticLast(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// Serve offers the runner's services to the other nodes.
func (r *Runner) Serve() {
	peer.Answer(r.node, serviceLinks, linkRequestTimeout, func(bool) []LinkStatus { return r.Local() })
	peer.Answer(r.node, serviceRestartLink, linkRequestTimeout, r.restartLocalLink)
	peer.Answer(r.node, serviceLinksAtRest, linkRequestTimeout, r.linksAtRest)
}
