package preview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"amqpd/internal/plumbing/terminal"
	"amqpd/internal/policy"
)

const (
	maxNames     = 5  // objects that a sentence names
	maxSentences = 20 // warnings, and notes
)

// group is the objects that share one sentence.
type group struct {
	names             []string // the first maxNames
	queues, exchanges int
	messages          int64 // the sum of their loss.Messages
}

func (g *group) add(o *object) {
	if len(g.names) < maxNames {
		g.names = append(g.names, o.name())
	}
	if o.queue != nil {
		g.queues++
	} else {
		g.exchanges++
	}
}

func (g *group) size() int { return g.queues + g.exchanges }

// String names the objects, as in "a, b and c", or "a, b, c, d, e and 12 more".
func (g *group) String() string {
	if rest := g.size() - len(g.names); rest > 0 {
		return listed(append(slices.Clone(g.names), count(rest)+" more"))
	}
	return listed(g.names)
}

// grouping collects objects by a key, and remembers the order in which the keys first appear.
type grouping[K comparable] struct {
	keys   []K
	groups map[K]*group
}

func (g *grouping[K]) add(key K, o *object) {
	if g.groups == nil {
		g.groups = map[K]*group{}
	}
	if g.groups[key] == nil {
		g.keys = append(g.keys, key)
		g.groups[key] = &group{}
	}
	g.groups[key].add(o)
}

// Warnings returns a sentence for each way in which the change costs replicas or messages, the worst first. A client should
// ask before it makes a change that has any.
func (p *Preview) Warnings() []string {
	return append(p.warnings(MayDropMessages), slices.Concat(p.endedLinks(), p.endedBacklogs(), p.missingDeadLetterExchanges(), p.lockedOutClients())...)
}

// warnings returns the warnings about an effect, and about all that are worse.
func (p *Preview) warnings(mildest Effect) []string {
	type key struct {
		loss
		vhost string
	}
	var all grouping[key]
	for i := range p.objects {
		o := &p.objects[i]
		for _, l := range o.losses {
			if l.effect > mildest {
				continue
			}
			k := key{l, o.vhost()}
			k.Messages = 0
			all.add(k, o)
			all.groups[k].messages += l.Messages
		}
	}
	slices.SortStableFunc(all.keys, func(a, b key) int { return int(a.effect) - int(b.effect) })
	warnings := []string{}
	for _, k := range all.keys[:min(len(all.keys), maxSentences)] {
		warnings = append(warnings, p.placed(k.vhost, k.sentence(all.groups[k])))
	}
	if rest := len(all.keys) - maxSentences; rest > 0 {
		warnings = append(warnings, notShown(rest, "warning"))
	}
	return warnings
}

// DropWarnings returns the warnings about messages that are removed at once.
func (p *Preview) DropWarnings() []string { return p.warnings(DropsMessages) }

func notShown(rest int, noun string) string {
	return fmt.Sprintf("There %s not shown here.", either(rest == 1, "is 1 more "+noun+" that is", "are "+count(rest)+" more "+noun+"s that are"))
}

// within begins a sentence with its virtual host, if the change can affect several.
func (p *Preview) within(vhost string) string {
	return either(len(p.change.Vhosts) > 1, "In the virtual host "+quoted(vhost)+", ", "")
}

// placed is within for a sentence that may begin with the article "The".
func (p *Preview) placed(vhost, sentence string) string {
	if rest, hasArticle := strings.CutPrefix(sentence, "The "); hasArticle && p.within(vhost) != "" {
		sentence = "the " + rest
	}
	return p.within(vhost) + sentence
}

// Note explains why a policy does not apply to some objects that it matches, or what an import leaves out, or who uses an exchange.
type Note struct {
	Reason    string   `json:"reason"`
	Policy    string   `json:"policy,omitempty"`
	Winner    string   `json:"winner,omitempty"`     // the policy that outranks it
	QueueType string   `json:"queue_type,omitempty"` // the type that ignores it
	Keys      []string `json:"keys,omitempty"`       // the keys that this type does not support
	Count     int      `json:"count"`
	Text      string   `json:"text"`
}

// Notes names what an import leaves unchanged, and explains the effect NotGoverned. There is one note for all objects that have the same reason.
func (p *Preview) Notes() []Note {
	notes := append(p.renamingNotes(), slices.Concat(p.hashNotes(), p.existingNotes(), p.skippedBindingNotes(), p.inUseNotes(), p.linkNotes(), p.idleKeyNotes())...)
	all := p.obstacles()
	for _, k := range all.keys[:min(len(all.keys), maxSentences)] {
		notes = append(notes, p.note(k, all.groups[k]))
	}
	return notes
}

func (p *Preview) obstacles() (all grouping[obstacle]) {
	for i := range p.objects {
		if o := &p.objects[i]; o.effects.has(NotGoverned) {
			all.add(o.obstacle, o)
		}
	}
	return all
}

func (p *Preview) note(o obstacle, g *group) Note {
	n := Note{Reason: o.reason, Policy: o.policy.Name, Winner: nameOf(o.winner), Count: g.size()}
	n.Text = fmt.Sprintf("%s%s will not apply to %s. ", p.within(o.policy.Vhost), quoted(n.Policy), g)
	switch o.reason {
	case UnsupportedKeys:
		n.QueueType, n.Keys = o.kind.String(), o.policy.PassedOver(p.change.Generation, o.kind)
		n.Text += WhyIgnored(o.policy, o.kind, p.change.Generation)
	case SameSettings:
		n.Text += fmt.Sprintf("Nothing is missing there, because %s applies and has all its settings.", quoted(n.Winner))
	case PatternLimit:
		n.Text += "The policy patterns of the virtual host exceed their total size limit."
	default:
		n.Text += WhyOutranked(o.policy, o.winner)
	}
	return n
}

// WhyOutranked explains why winner applies rather than p, where both match.
func WhyOutranked(p, winner *policy.Policy) string {
	if winner.Priority == p.Priority {
		return fmt.Sprintf("Only one policy applies, and %s has the same priority, %d. In a tie, the name that sorts last wins.", quoted(winner.Name), p.Priority)
	}
	return fmt.Sprintf("Only one policy applies, and %s has the higher priority %d.", quoted(winner.Name), winner.Priority)
}

// WhyIgnored explains why queues of a type ignore a whole policy, and what to do about it.
func WhyIgnored(p *policy.Policy, kind policy.Kind, generation int) string {
	keys := p.PassedOver(generation, kind)
	noun := either(kind == policy.Stream, "stream", kind.String()+" queue")
	if key, needed := missingCompanion(p, kind, generation); needed != "" {
		return fmt.Sprintf("Classic queues need %s with %s, or they ignore the whole policy.", needed, key)
	}
	text := fmt.Sprintf("A %s does not support %s, so it ignores the whole policy.", noun, strings.Join(keys, ", "))
	if slices.ContainsFunc(keys, policy.IsMirroring) {
		return text + fmt.Sprintf(" It is replicated without mirroring keys, so give %ss a policy of their own for any other settings.", noun)
	}
	return text + fmt.Sprintf(" For %ss, the policy must be without %s.", noun, either(len(keys) == 1, "that key", "those keys"))
}

func millis(ms int64) string {
	const day = 24 * 60 * 60 * 1000
	if ms >= day && (ms%day == 0 || ms > 1000*day) { // a time.Duration has no days, and can overflow
		return Plural(ms/day, "day")
	}
	text := (time.Duration(ms) * time.Millisecond).String()
	return strings.Replace(strings.Replace(text, "m0s", "m", 1), "h0m", "h", 1)
}

func count[N terminal.Integer](n N) string { return terminal.Number(n) }

// Plural writes a number with its noun, as in "1,000 messages".
func Plural[N terminal.Integer](n N, noun string) string { return terminal.Counted(n, noun) }

func quoted(name string) string { return "“" + name + "”" }

// listed joins words as in "a, b and c".
func listed(words []string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " and " + words[last]
}

func either(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}
