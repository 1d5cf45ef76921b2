package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/topology"
	"amqpd/internal/plumbing/terminal"
)

// topologyAPI makes the requests of amqpd apply and amqpd export. The function sends a request to a node's HTTP API
// with body as JSON, and decodes the response into answer. Both may be nil.
type topologyAPI func(method, path string, body, answer any) error

// applyRequest is a request with its JSON, which a run sends several times.
type applyRequest struct {
	*topology.Request
	text []byte
}

// Plan asks the node for the plan of a request.
func (api topologyAPI) Plan(r applyRequest) (*topology.Plan, error) {
	p := new(topology.Plan)
	return p, api(http.MethodPost, "/api/topology/plan", bytes.NewReader(r.text), p)
}

// Export asks the node for the topology of a virtual host.
func (api topologyAPI) Export(vhost string) (*topology.Export, error) {
	x := new(topology.Export)
	return x, api(http.MethodGet, nodeclient.Path("topology", "export", vhost), nil, x)
}

const (
	// stepsPerBatch is the most requests that a node takes in one batch.
	stepsPerBatch = 1000
	// usersPerBatch is lower, because the hash of a password is slow on purpose, and a request must end before its timeout.
	usersPerBatch = 100
)

// applyRun carries out a plan.
type applyRun struct {
	api         topologyAPI
	bar         *terminal.Progress
	done, total int
	lacksBatch  bool                // the node runs a release without batches
	bindingKeys map[string][]string // see findBindings
}

// Run carries out a plan, and shows its progress on bar. It stops at the first step that fails.
func (api topologyAPI) Run(r applyRequest, p *topology.Plan, bar *terminal.Progress) error {
	steps := slices.DeleteFunc(slices.Clone(p.Steps), p.GoesWithItsQueue())
	x := &applyRun{api: api, bar: bar, total: len(steps)}
	if x.total > stepsPerBatch {
		bar.Begin(int64(x.total))
	}
	defer bar.End()
	// The objects are claimed before they are created, so that an interrupted run leaves none without an owner. A virtual host
	// holds its own records, so it must exist first. The last claim forgets what was deleted.
	stages := []func(topology.Step) bool{
		func(s topology.Step) bool { return s.Section == document.Vhosts },
		func(s topology.Step) bool { return s.Section != document.Vhosts && !s.OfCaller },
		func(s topology.Step) bool { return s.OfCaller && s.Section != document.Users },
		func(s topology.Step) bool { return s.OfCaller && s.Section == document.Users },
	}
	for stage, includes := range stages {
		if err := x.makeAll(slices.DeleteFunc(slices.Clone(steps), func(s topology.Step) bool { return !includes(s) })); err != nil {
			return err
		}
		if stage == 0 || (stage == 1 && p.Count(topology.Delete) > 0) {
			if err := api(http.MethodPut, "/api/topology/ownership", bytes.NewReader(r.text), nil); err != nil {
				return x.stopped(fmt.Sprintf("while recording what %q owns", r.Name), err)
			}
		}
	}
	return nil
}

func (x *applyRun) stopped(where string, err error) error {
	return fmt.Errorf("stopped after %d of %d changes, %s: %w", x.done, x.total, where, err)
}

// makeAll makes steps in their order. Neighbours that use the same route of the HTTP API go into batches.
func (x *applyRun) makeAll(steps []topology.Step) error {
	for len(steps) > 0 {
		n := 1
		for n < len(steps) && shareRoute(steps[0], steps[n]) {
			n++
		}
		if err := x.makeAlike(steps[:n]); err != nil {
			return err
		}
		steps = steps[n:]
	}
	return nil
}

func shareRoute(a, b topology.Step) bool {
	return a.Section == b.Section && a.Action == b.Action && fitsBatch(a) && fitsBatch(b)
}

// fitsBatch reports whether a step takes one request, and one that a node accepts in a batch.
func fitsBatch(s topology.Step) bool {
	switch s.Section {
	case document.Parameters:
		return false
	case document.Queues:
		return !s.Discards
	case document.Vhosts, document.Users:
		return !s.OfCaller && len(callsOf(s)) == 1
	}
	return !s.OfCaller
}

// makeAlike makes steps that use the same route. Only the node that leads a queue can delete it, so each node gets its own batches.
func (x *applyRun) makeAlike(steps []topology.Step) error {
	if first := steps[0]; first.Section == document.Bindings && first.Action == topology.Delete {
		if err := x.findBindings(steps); err != nil {
			return x.stopped(fmt.Sprint("at the ", first.Object), err)
		}
	}
	slices.SortStableFunc(steps, func(a, b topology.Step) int { return cmp.Compare(a.Node, b.Node) })
	most := stepsPerBatch
	if steps[0].Section == document.Users {
		most = usersPerBatch
	}
	for len(steps) > 0 {
		n := 1
		for n < min(len(steps), most) && steps[n].Node == steps[0].Node {
			n++
		}
		if err := x.makeBatch(steps[:n]); err != nil {
			return err
		}
		steps = steps[n:]
	}
	return nil
}

// makeBatch makes steps with one commit. If the node refuses the batch, it tries the two halves. That ends at the step which
// is the cause, and that step's own request gives the error. The cause may also be harmless, such as a binding that is gone already.
func (x *applyRun) makeBatch(steps []topology.Step) error {
	if len(steps) == 1 {
		if err := x.makeOne(steps[0]); err != nil {
			return x.stopped(fmt.Sprint("at the ", steps[0].Object), err)
		}
		x.count(1)
		return nil
	}
	if !x.lacksBatch {
		err := x.sendBatch(steps)
		if err == nil {
			x.count(len(steps))
			return nil
		}
		refusal, isRefusal := errors.AsType[*nodeclient.Error](err)
		if !isRefusal || refusal.Status >= http.StatusInternalServerError {
			return x.stopped(fmt.Sprintf("at the %s and %d more", steps[0].Object, len(steps)-1), err)
		}
		x.lacksBatch = refusal.Status == http.StatusMethodNotAllowed
	}
	half := len(steps) / 2
	if err := x.makeBatch(steps[:half]); err != nil {
		return err
	}
	return x.makeBatch(steps[half:])
}

func (x *applyRun) sendBatch(steps []topology.Step) error {
	var batch topology.Batch[topology.Table]
	for _, s := range steps {
		batch.Requests = append(batch.Requests, x.callsOf(s)...)
	}
	if len(batch.Requests) == 0 {
		return nil
	}
	return x.api(http.MethodPost, "/api/topology/batch?node="+url.QueryEscape(steps[0].Node), batch, nil)
}

func (x *applyRun) count(steps int) {
	x.done += steps
	x.bar.Set(int64(x.done), int64(x.total))
}

func (x *applyRun) makeOne(s topology.Step) error {
	for _, c := range x.callsOf(s) {
		var body any // a nil table would be sent as null
		if c.Body != nil {
			body = c.Body
		}
		err := x.api(c.Method, c.Path, body, nil)
		// A queue whose node is down is not found either.
		isGone := s.Action == topology.Delete && nodeclient.HasStatus(err, http.StatusNotFound) && x.api.lacks(s.Object)
		if err != nil && !isGone {
			return err
		}
	}
	return nil
}

// lacks reports whether an object that could not be deleted is gone already.
func (api topologyAPI) lacks(o topology.Object) bool {
	return o.Section != document.Queues || nodeclient.HasStatus(api(http.MethodGet, pathOfObject(o)+"?columns=name", nil, nil), http.StatusNotFound)
}

// findBindings sets bindingKeys for steps that delete bindings. The API addresses a binding by a key that only the node can compute.
func (x *applyRun) findBindings(steps []topology.Step) error {
	x.bindingKeys = map[string][]string{}
	isListed := map[string]bool{}
	for _, s := range steps {
		if isListed[s.Vhost()] {
			continue
		}
		isListed[s.Vhost()] = true
		var all []topology.Table
		err := x.api(http.MethodGet, nodeclient.Path("bindings", s.Vhost()), nil, &all)
		if err != nil && !nodeclient.HasStatus(err, http.StatusNotFound) {
			return err
		}
		for _, fields := range all {
			id := topology.Object{Section: document.Bindings, Fields: fields}.ID()
			x.bindingKeys[id] = append(x.bindingKeys[id], document.Text(fields["properties_key"]))
		}
	}
	return nil
}

// callsOf returns the requests that make any step. Several bindings may differ only in the types of their arguments.
func (x *applyRun) callsOf(s topology.Step) (calls []apiCall) {
	if s.Section != document.Bindings || s.Action != topology.Delete {
		return callsOf(s)
	}
	for _, key := range x.bindingKeys[s.ID()] {
		calls = append(calls, apiCall{Method: http.MethodDelete, Path: pathOfObject(s.Object, key)})
	}
	return calls
}
