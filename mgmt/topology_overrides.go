package mgmt

import (
	"fmt"
	"slices"
	"strings"

	"amqpd/internal/broker"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/definitions/topology"
	"amqpd/internal/policy"
)

// override is a policy that is not in the file, and that applies to some queues or exchanges in place of one of the file's.
type override struct{ foreign, own, noun string }

// findOverrides adds a conflict for each override that is left after the plan. Only one policy applies to an object, so a policy
// that somebody has set by hand can undo the file's settings, although every object of the file is as the file says.
func (t *planTrial) findOverrides(trial *broker.Trial) {
	const namedObjects = 5
	inFile := map[[3]string]bool{}
	for _, o := range t.Objects {
		inFile[[3]string{o.Section, o.Vhost(), o.Name()}] = true
	}
	for _, vhost := range t.vhosts {
		overrides := t.overridesIn(trial, vhost, func(section, name string) bool { return inFile[[3]string{section, vhost, name}] })
		for o, names := range overrides {
			t.plan.Conflicts = append(t.plan.Conflicts, fmt.Sprintf("The policy %q, which is not in the file, applies to the %s instead of the file's policy %q.",
				o.foreign, importplan.List(o.noun, vhost, names, namedObjects), o.own))
		}
	}
	slices.Sort(t.plan.Conflicts)
}

// overridesIn returns the names of the objects that each override concerns. It leaves out the objects that only other names own,
// because the policies of those objects are for their owners to choose.
func (t *planTrial) overridesIn(trial *broker.Trial, vhost string, inFile func(section, name string) bool) map[override][]string {
	all := trial.After.Policies(vhost)
	own := slices.DeleteFunc(slices.Clone(all), func(p policy.Policy) bool { return !inFile(document.Policies, p.Name) })
	if len(own) == 0 || len(own) == len(all) {
		return nil
	}
	matcher, found := (&policy.Matcher{Generation: trial.Generation}).Renewed(own), map[override][]string{}
	judge := func(section, name string, target policy.Target, applied *policy.Policy) {
		if applied == nil || inFile(document.Policies, applied.Name) {
			return
		}
		object := topology.Object{Section: section, Fields: topology.Table{"vhost": vhost, "name": name}}
		meant := matcher.Match(name, target)
		if meant != nil && (inFile(section, name) || !t.broker.OfOthers.Has(object)) {
			o := override{applied.Name, meant.Name, strings.TrimSuffix(section, "s")}
			found[o] = append(found[o], name)
		}
	}
	for q := range trial.After.Queues(vhost) {
		_, after := trial.Queue(q)
		judge(document.Queues, q.DeclaredName(), after.Settings.Kind.Target(), after.Policy)
	}
	for x := range trial.After.Exchanges(vhost) {
		if x.Name != "" { // the default exchange has no settings
			_, after := trial.ExchangePolicy(x)
			judge(document.Exchanges, x.Name, policy.TargetExchange, after)
		}
	}
	return found
}
