package mgmt

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/broker"
	"amqpd/cluster/meta"
	"amqpd/federation"
	"amqpd/internal/importplan"
	"amqpd/internal/terminal"
	"amqpd/internal/topology"
	"amqpd/mgmt/internal/preview"
	"amqpd/policy"
)

// planTopology handles POST /api/topology/plan. It tries the whole plan on a scratch copy of the definitions, so that an invalid
// object is refused before the first change, and so that the preview judges additions and deletions together.
func planTopology(c *call) error {
	a, err := c.application()
	if err != nil {
		return err
	}
	plan, err := topology.Make(&a.Request, &a.broker)
	if err != nil {
		return badRequest("%v", err)
	}
	t := &planTrial{application: a, plan: plan, counts: c.presentCounts(), bindings: map[string]map[string]*meta.Binding{}}
	if err := t.translate(); err != nil {
		return badRequest("%v", err)
	}
	if err := t.preview(); err != nil {
		return err
	}
	t.warnOfDeletions()
	t.noteChangedArguments()
	return c.item(jsonText(plan))
}

// planTrial has the state of one call of planTopology.
type planTrial struct {
	*application
	plan     *topology.Plan
	counts   func(*meta.Queue) (broker.QueueCounts, bool)
	bindings map[string]map[string]*meta.Binding // by virtual host, and then by description

	commands []meta.Command
	stops    []stop
}

// stop is a state on the way, in which queues have other settings than before.
type stop struct {
	commands int // how many lead to it
	after    topology.Object
}

// translate converts the plan's steps to commands, and fails for an invalid object.
func (t *planTrial) translate() (err error) {
	var declared []topology.Object
	for _, s := range t.plan.Steps {
		if isDeclaration(s) {
			declared = append(declared, s.Object)
		}
	}
	if t.commands, err = t.importCommands(declared); err != nil {
		return err
	}
	for i, s := range t.plan.Steps {
		if isDeclaration(s) {
			continue
		}
		commands, err := t.commandsOf(s)
		if invalid := (*policy.InvalidError)(nil); errors.As(err, &invalid) {
			return s.Errorf("%s", strings.Join(invalid.Faults, "; "))
		}
		if err != nil {
			return s.Errorf("%s", reasonOf(err))
		}
		t.commands = append(t.commands, commands...)
		// The arguments of one queue do not affect another, so one stop after the last such change stands for all.
		isLastPatch := isPatch(s) && (i+1 == len(t.plan.Steps) || !isPatch(t.plan.Steps[i+1]))
		if s.IsPolicy() || isLastPatch {
			t.stops = append(t.stops, stop{len(t.commands), s.Object})
		}
	}
	return nil
}

func isPatch(s topology.Step) bool {
	return s.Section == topology.Queues && s.Action == topology.Change
}

// isDeclaration reports whether an import would check and make a step as the object's own route does.
func isDeclaration(s topology.Step) bool {
	return s.Action != topology.Delete && !isPatch(s) && s.Section != topology.Policies && s.Section != topology.Parameters
}

// importCommands returns the commands that declare objects. Unlike an import, it refuses what would have no effect.
func (t *planTrial) importCommands(objects []topology.Object) ([]meta.Command, error) {
	sources, file := map[string][]topology.Object{}, map[string][]topology.Table{}
	for _, o := range objects {
		sources[o.Section], file[o.Section] = append(sources[o.Section], o), append(file[o.Section], o.Fields)
		if o.Section == topology.Exchanges && !t.c.s.broker.KnownExchangeType(o.Text("type")) {
			return nil, o.Errorf("there is no exchange type %q", o.Text("type"))
		}
	}
	text, err := json.Marshal(file)
	if err != nil {
		return nil, err
	}
	var idle error
	commands, err := meta.ImportWith(bytes.NewReader(text), t.view, meta.ImportOptions{
		Home: t.c.s.broker.ID(), DefaultQueueType: t.c.s.broker.DefaultQueueType(""), HashPassword: t.c.s.broker.HashPassword,
		WithoutEffect: func(object, why string) { idle = fmt.Errorf("%s: %s", object, why) },
	})
	if at := (*meta.ImportError)(nil); errors.As(err, &at) && at.Index >= 0 {
		return nil, sources[at.Section][at.Index].Errorf("%w", at.Err)
	}
	return commands, errors.Join(err, idle)
}

// commandsOf returns the commands for a step that is no declaration, as far as they can affect queues and exchanges.
func (t *planTrial) commandsOf(s topology.Step) ([]meta.Command, error) {
	switch {
	case s.Action == topology.Delete:
		return t.deletion(s.Object), nil
	case isPatch(s):
		return t.patch(s)
	case s.Section == topology.Policies:
		p, err := policy.DecodePolicy(s.Vhost(), s.Name(), s.Fields, false)
		return []meta.Command{meta.PutPolicy{Policy: p}}, err
	}
	component, known := components[s.Text("component")]
	if !known {
		return nil, errors.New("amqpd has no such component")
	}
	// A component checks a value as the route of its parameter does, and takes the parameter's names from that route's path.
	c := t.c
	c.names, c.values = []string{"component", "vhost", "name"}, []string{s.Text("component"), s.Vhost(), s.Name()}
	defer func() { c.names, c.values = nil, nil }()
	return component.commands(c, s.Fields["value"])
}

func (t *planTrial) patch(s topology.Step) ([]meta.Command, error) {
	agent, err := t.agent(s.Vhost())
	if err != nil {
		return nil, err
	}
	changed, remove := s.ArgumentChanges()
	var set amqp.Table
	if err := set.UnmarshalJSON([]byte(jsonText(changed))); err != nil {
		return nil, err
	}
	trial, err := agent.TryQueueArguments(s.Name(), set, remove)
	if err != nil {
		return nil, err
	}
	q, exists := trial.After.Queue(s.Vhost(), s.Name())
	if !exists {
		return nil, errors.New("it has just been deleted")
	}
	return []meta.Command{meta.SetQueueArguments{Vhost: q.Vhost, Name: q.Name, ID: q.ID, Arguments: append(amqp.Table{}, q.Arguments...)}}, nil
}

func (t *planTrial) deletion(o topology.Object) []meta.Command {
	vhost := o.Vhost()
	switch {
	case o.IsPolicy():
		return []meta.Command{meta.DeletePolicy{Vhost: vhost, Name: o.Name(), Operator: o.Section == topology.Parameters}}
	case o.Text("component") == federation.ComponentUpstream, o.Text("component") == federation.ComponentSet:
		return []meta.Command{meta.DeleteParameter{Vhost: vhost, Component: o.Text("component"), Name: o.Name()}}
	case o.Section == topology.Queues:
		return []meta.Command{meta.DeleteQueue{Vhost: vhost, Name: o.Name()}}
	case o.Section == topology.Exchanges:
		return []meta.Command{meta.DeleteExchange{Vhost: vhost, Name: o.Name()}}
	case o.Section != topology.Bindings:
		return nil
	}
	if t.bindings[vhost] == nil { // JSON does not say which of AMQP's types the arguments of the stored binding have
		t.bindings[vhost] = map[string]*meta.Binding{}
		for b := range t.view.Bindings(vhost) {
			t.bindings[vhost][bindingObject(b).String()] = b
		}
	}
	if b := t.bindings[vhost][o.String()]; b != nil {
		return []meta.Command{meta.Unbind{Binding: *b}}
	}
	return nil
}

// preview adds the losses of the final state to the plan. The command makes one change after the other, so a length limit
// that applies only for a moment also drops messages. The plan gets the first such loss too.
func (t *planTrial) preview() error {
	if len(t.commands) == 0 {
		return nil
	}
	trial, err := t.c.try(meta.Merge{Commands: t.commands})
	if err != nil {
		return err
	}
	final := t.previewOf(trial, t.plan.Count(topology.Delete) > 0)
	t.plan.Warnings, t.plan.Discards = final.Warnings(), final.Endangers()
	for _, note := range final.Notes() {
		t.plan.Notes = append(t.plan.Notes, note.Text)
	}
	if len(t.stops) < 2 || !t.holdsMessages() {
		return nil
	}
	for _, s := range t.stops[:len(t.stops)-1] {
		if t.c.r.Context().Err() != nil {
			return errClientLeft
		}
		trial, err := t.c.try(meta.Merge{Commands: t.commands[:s.commands]})
		if err != nil {
			return err
		}
		for _, warning := range t.previewOf(trial, false).DropWarnings() {
			if !slices.Contains(t.plan.Warnings, warning) {
				t.discards("After the change of the %s, and before the changes that follow: %s", s.after, warning)
				return nil
			}
		}
	}
	return nil
}

func (t *planTrial) previewOf(trial *broker.Trial, deletes bool) *preview.Preview {
	return preview.Of(preview.Change{Trial: trial, Vhosts: t.vhosts, Deletes: deletes, Counts: t.counts})
}

// holdsMessages reports whether any queue that the request concerns may have messages.
func (t *planTrial) holdsMessages() bool {
	for _, vhost := range t.vhosts {
		for q := range t.view.Queues(vhost) {
			if n, known := t.counts(q); !known || heldBy(n) > 0 {
				return true
			}
		}
	}
	return false
}

func heldBy(n broker.QueueCounts) int {
	return n.Ready + n.Unacked + n.Delayed + n.Prepared + n.Letters
}

func (t *planTrial) discards(format string, args ...any) {
	t.plan.Warnings, t.plan.Discards = append(t.plan.Warnings, fmt.Sprintf(format, args...)), true
}

// warnOfDeletions marks the steps that delete a queue or an exchange together with what it holds.
func (t *planTrial) warnOfDeletions() {
	for i := range t.plan.Steps {
		s := &t.plan.Steps[i]
		if s.Action != topology.Delete {
			continue
		}
		if held := t.contentsOf(s.Object); held != "" {
			s.Discards = true
			t.discards("The %s will be deleted with %s.", s.Object, held)
		}
	}
}

// contentsOf says what would go with a deleted object, or returns "" if the broker can prove that nothing would.
func (t *planTrial) contentsOf(o topology.Object) string {
	if o.Section == topology.Exchanges && o.Text("type") == "x-delayed-message" {
		return "any messages that wait in it"
	}
	q, exists := t.view.Queue(o.Vhost(), o.Name())
	if o.Section != topology.Queues || !exists {
		return ""
	}
	n, known := t.counts(q)
	messages := terminal.Counted(int64(heldBy(n)), "message")
	switch {
	case !known:
		return "all its messages, whose number is not known now"
	case q.Kind == policy.Stream.String(): // the broker cannot delete a stream on the condition that it is empty
		return messages + " and its stored offsets"
	case n.Consumers > 0:
		return messages + " and " + terminal.Counted(int64(n.Consumers), "consumer")
	case heldBy(n) > 0:
		return messages
	}
	return ""
}

// noteChangedArguments tells the user that applications can no longer declare a changed queue as they used to.
func (t *planTrial) noteChangedArguments() {
	const namedQueues = 5
	changed := map[string][]string{}
	for _, s := range t.plan.Steps {
		if isPatch(s) {
			changed[s.Vhost()] = append(changed[s.Vhost()], s.Name())
		}
	}
	for _, vhost := range t.vhosts {
		if names := changed[vhost]; names != nil {
			t.plan.Notes = append(t.plan.Notes, "An application that declares the "+importplan.List("queue", vhost, names, namedQueues)+
				" with the old arguments will get the error 406. A policy changes a setting without that effect.")
		}
	}
}
