package mgmt

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
	"amqpd/mgmt/preview"
)

// The routes below /api/preview say what a change would do, and change nothing. Each takes the body of the change itself,
// needs the same rights and refuses an invalid body in the same way. They have paths of their own because a node of an earlier
// release would ignore a query parameter, and make the change.

var (
	changePreviewInputs = []input{
		pageInputs[0], pageInputs[1],
		{name: "effect", kind: "string", doc: "List only the objects with one of these comma-separated effects: " + strings.Join(preview.Effects[:], ", ")},
	}
	patternInputs = []input{
		{name: "pattern", kind: "string", doc: "A regular expression for names"},
		{name: "apply-to", kind: "string", doc: "As in a policy; default all"},
	}
)

// previewedRoutes has the route of the change for each preview that takes a body.
var previewedRoutes = map[string]string{
	"POST /api/preview/policies/{vhost}/{name}":          "PUT /api/policies/{vhost}/{name}",
	"POST /api/preview/operator-policies/{vhost}/{name}": "PUT /api/operator-policies/{vhost}/{name}",
	"POST /api/preview/queues/{vhost}/{queue}/arguments": "PATCH /api/queues/{vhost}/{queue}/arguments",
	"POST /api/preview/shovels/{vhost}/{name}":           "PUT /api/parameters/{component}/{vhost}/{name}",
	transferPreviewRoute:                                 "POST /api/queues/{vhost}/{queue}/transfers",
	"POST /api/preview/definitions":                      "POST /api/definitions",
	"POST /api/preview/definitions/{vhost}":              "POST /api/definitions/{vhost}",
}

var changePreviewSchema = resourceSchema{
	name: "ChangePreview",
	shown: []input{
		{name: "warnings", kind: "array", doc: "A sentence for each way in which the change costs replicas or messages", required: true},
		{name: "links", kind: "array", doc: "Sentences about the shovels and federation links that the change starts"},
		{name: "queues", kind: "object", doc: "The number of queues that are matched and governed, and the number with each effect", required: true},
		{name: "exchanges", kind: "object", doc: "The same for exchanges", required: true},
		{name: "filtered_count", kind: "integer", doc: "The number of items on all pages", required: true},
		{name: "page_count", kind: "integer", doc: "The number of pages", required: true},
	},
}

// isChangePreview reports whether a route, given as its method and path, responds through previewChange.
func isChangePreview(route string) bool {
	return strings.HasPrefix(route, "POST /api/preview/") && route != transferPreviewRoute
}

// previewPut handles POST /api/preview/policies/{vhost}/{name}, and the same for operator policies.
func (s policyKind) previewPut(c *call) error {
	command, err := s.putCommand(c)
	if err != nil {
		return err
	}
	return c.previewPolicyCommand(command)
}

// previewDelete handles POST /api/preview/policies/{vhost}/{name}/deletion, and the same for operator policies.
func (s policyKind) previewDelete(c *call) error { return c.previewPolicyCommand(s.deleteCommand(c)) }

func (c *call) previewPolicyCommand(command meta.Command) error {
	trial, err := c.try(command)
	if err != nil {
		return err
	}
	return c.previewChange(preview.Change{Trial: trial, Vhosts: []string{c.path("vhost")}, Command: command})
}

// try is apply on a scratch copy of the definitions.
func (c *call) try(command meta.Command) (*broker.Trial, error) {
	return c.s.broker.Try(c.actor(), command)
}

// previewArguments handles POST /api/preview/queues/{vhost}/{queue}/arguments.
func previewArguments(c *call) error {
	q, a, err := c.queueAndAgent()
	if err != nil {
		return err
	}
	set, remove, err := c.argumentChanges()
	if err != nil {
		return err
	}
	trial, err := a.TryQueueArguments(q.Name, set, remove)
	if err != nil {
		return err
	}
	return c.previewChange(preview.Change{Trial: trial, Only: q})
}

// previewImport handles POST /api/preview/definitions and /api/preview/definitions/{vhost}.
func previewImport(c *call) error {
	file, _, err := c.definitionsFile()
	if err != nil {
		return err
	}
	o, err := c.importOptions()
	if err != nil {
		return err
	}
	trial, err := c.s.broker.TryDefinitions(c.actor(), bytes.NewReader(file), o)
	if err != nil {
		return importError(err)
	}
	change := preview.Change{Trial: trial}
	for v := range trial.After.Vhosts() {
		if !o.PerVhost || v.Name == o.Vhost {
			change.Vhosts = append(change.Vhosts, v.Name)
		}
	}
	return c.previewChange(change)
}

// previewChange responds with the preview of a change. The totals and sentences cover all objects, and the items are one page.
// A page beyond the last is empty, because the objects can change between two requests.
func (c *call) previewChange(change preview.Change) error {
	if !c.queries().Has("page") {
		c.queries().Set("page", "1")
	}
	page, err := c.pageParameters()
	if err != nil {
		return err
	}
	effects, err := c.wantedEffects()
	if err != nil {
		return err
	}
	if err := c.takeTurn(); err != nil {
		return err
	}
	change.Counts, change.HTTPAllow, change.SeesLinksOf = c.presentCounts(), c.s.httpAllow, c.seesLinksOf
	p := preview.Of(change)
	entries, total := p.Entries((page.number-1)*page.size, page.size, effects...)
	return c.item(obj(
		m("warnings", strs(p.Warnings())), m("notes", marshalled(p.Notes())), m("fixes", marshalled(p.Fixes(c.try))),
		m("links", strs(p.StartedLinks())), m("queues", previewTotals(&p.Queues)), m("exchanges", previewTotals(&p.Exchanges)),
		m("filtered_count", integer(total)), m("page", integer(page.number)), m("page_size", integer(page.size)),
		m("page_count", integer((total+page.size-1)/page.size)), m("items", of(previewItems(entries))),
	))
}

// previewItems is a page of a preview. The entries share the values of a policy in memory, but each repeats them in its
// JSON text. So the entries are encoded and sent one at a time.
type previewItems []preview.Entry

// Write implements jsonshape.Composite.
func (items previewItems) Write(e *encoder, _ jsonshape.Columns) {
	e.Begin('[')
	for i := range items {
		e.Element(marshalled(&items[i]), nil)
	}
	e.End(']')
}

// Member implements jsonshape.Composite.
func (previewItems) Member(string) value { return missing }

func (c *call) wantedEffects() (effects []preview.Effect, err error) {
	for _, name := range strings.FieldsFunc(c.query("effect"), func(r rune) bool { return r == ',' }) {
		i := slices.Index(preview.Effects[:], name)
		if i < 0 {
			return nil, badRequest("Unknown effect %.64q. Use %s.", name, strings.Join(preview.Effects[:], ", "))
		}
		effects = append(effects, preview.Effect(i))
	}
	return effects, nil
}

// presentCounts returns a function for preview.Change.Counts. Its first call asks the other nodes anew, because an answer
// from a second ago may call a queue empty that has just been filled.
func (c *call) presentCounts() func(*meta.Queue) (broker.QueueCounts, bool) {
	all := sync.OnceValue(func() *nodes.All {
		c.s.nodes.Stale()
		return c.all(0)
	})
	return func(d *meta.Queue) (broker.QueueCounts, bool) {
		v, known := all().Queue(d)
		return v.QueueCounts, known && !all().IsStale(d)
	}
}

func previewTotals(t *preview.Totals) value {
	totals := obj(m("matched", integer(t.Matched)), m("governed", integer(t.Governed)))
	for effect, name := range preview.Effects {
		totals = append(totals, m(name, integer(t.ByEffect[effect])))
	}
	return of(totals)
}

// marshalled returns a value that package json encodes. It may hold only what JSON can express.
func marshalled(v any) value { return of(jsonText(v)) }

func jsonText(v any) jsonshape.JSONText {
	text, err := json.Marshal(v)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return jsonshape.JSONText(text)
}

// getPatternMatches handles GET /api/preview/pattern/{vhost}. It serves a form whose policy is still incomplete.
func getPatternMatches(c *call) error {
	v, err := c.vhost()
	if err != nil {
		return err
	}
	p := policy.Policy{Pattern: c.query("pattern"), ApplyTo: cmp.Or(c.query("apply-to"), "all")}
	if err := policy.ValidateScope(&p); err != nil {
		return err
	}
	targets := c.policyTargets(v.Name)
	if err := c.takeTurnFor(len(targets)); err != nil {
		return err
	}
	matcher := policy.NewMatcher([]policy.Policy{p})
	matched, err := filtered(targets, func(t policyTarget) bool { return matcher.Match(t.name, t.target) != nil })
	if err != nil {
		return err
	}
	queues := len(slices.DeleteFunc(slices.Clone(matched), func(t policyTarget) bool { return t.queue == nil }))
	return c.item(obj(m("queues", of(obj(m("matched", integer(queues))))), m("exchanges", of(obj(m("matched", integer(len(matched)-queues)))))))
}

// getMirroringProposal handles GET /api/preview/queues/{vhost}/{queue}/mirroring.
func getMirroringProposal(c *call) error {
	now, err := c.try(meta.Batch{})
	if err != nil {
		return err
	}
	q, exists := now.After.Queue(c.path("vhost"), c.path("queue"))
	if !exists {
		return notFound()
	}
	p, err := preview.Mirror(now, q)
	if err != nil {
		return badRequest("%v", err)
	}
	return c.item(obj(m("action", str(p.Action)), m("text", str(p.Text)), m("policy", marshalled(p.Policy))))
}
