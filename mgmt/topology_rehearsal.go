package mgmt

import (
	"errors"
	"fmt"
	"slices"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/topology"
)

// rehearse makes the checks that the route of each step adds to those of an import, so that a run does not stop halfway.
func (t *planTrial) rehearse(trial *broker.Trial) error {
	r := trial.Rehearse()
	for _, s := range t.plan.Steps {
		err := t.rehearseDeclaration(r, trial.After, s)
		if err == nil && !t.Check {
			err = t.checkUnrestricted(s)
		}
		if err != nil {
			return s.Errorf("%s", reasonOf(err))
		}
	}
	return nil
}

// checkingAgent returns the agent whose permissions apply to the steps in a virtual host. It returns nil if none do, because the
// plan is only a check, or because the caller gets the permissions during the run.
func (t *planTrial) checkingAgent(vhost string) (*broker.Agent, error) {
	if _, exists := t.view.Vhost(vhost); !exists || t.Check || t.granted[vhost] {
		return nil, nil
	}
	return t.agent(vhost)
}

func (t *planTrial) rehearseDeclaration(r *broker.Rehearsal, after *meta.View, s topology.Step) error {
	if s.Action != topology.Add || !slices.Contains([]string{document.Queues, document.Exchanges, document.Bindings}, s.Section) {
		return nil
	}
	agent, err := t.checkingAgent(s.Vhost())
	if err != nil {
		return err
	}
	switch s.Section {
	case document.Bindings:
		return rehearseBinding(r, agent, after, s)
	case document.Queues:
		if q, exists := after.Queue(s.Vhost(), s.Name()); exists {
			return r.DeclareQueue(agent, q)
		}
	case document.Exchanges:
		if x, exists := after.Exchange(s.Vhost(), s.Name()); exists {
			return r.DeclareExchange(agent, x)
		}
	}
	return errors.New("the broker would not create it")
}

func rehearseBinding(r *broker.Rehearsal, agent *broker.Agent, after *meta.View, s topology.Step) error {
	if matchesNothing(after, s.Object) {
		return errors.New(`no message has the key null; for the empty key, write "" or leave out routing_key`)
	}
	b, err := bindingOf(s.Object)
	if err != nil {
		return err
	}
	b.Key = s.Text("routing_key") // the checks take the key null for the empty key
	return r.Bind(agent, &b)
}

// checkUnrestricted fails if the route of a step refuses the caller, although the caller has the tag and the permissions for it.
func (t *planTrial) checkUnrestricted(s topology.Step) error {
	c := t.c
	switch {
	case s.Section == document.Users:
		return c.checkUnprotected(s.Name())
	case s.Section != document.Parameters:
		return nil
	case s.IsPolicy() && c.s.restrictions.NoOperatorPolicyChanges && !c.isOperator:
		return errors.New("the broker's settings do not allow changes of operator policies")
	case s.Action == topology.Delete:
		return nil
	}
	p := meta.Parameter{Vhost: s.Vhost(), Component: s.Text("component"), Name: s.Name(), Value: []byte(jsonText(s.Fields["value"]))}
	for _, vhost := range broker.LocalVhosts(&p) {
		if !c.mayEnter(vhost) && !t.granted[vhost] && !t.addsVhost(vhost) {
			return fmt.Errorf("the user %q may not connect to the virtual host %q", c.user.Name, vhost)
		}
	}
	return nil
}

// addsVhost reports whether the plan creates a virtual host, which gives the caller all permissions in it.
func (t *planTrial) addsVhost(name string) bool {
	return slices.ContainsFunc(t.plan.Steps, func(s topology.Step) bool {
		return s.Action == topology.Add && s.Section == document.Vhosts && s.Name() == name
	})
}
