package preview

import (
	"bytes"
	"cmp"
	"fmt"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/links/shovel"
)

// changedShovels returns the shovels of the view that the other view lacks, or has with another value or state of pause.
func (p *Preview) changedShovels(view, other *meta.View) (changed []*meta.Parameter) {
	for _, vhost := range p.change.Vhosts {
		for s := range view.Parameters(vhost) {
			twin, exists := other.Parameter(vhost, s.Component, s.Name)
			same := exists && bytes.Equal(s.Value, twin.Value) && view.IsPausedShovel(s) == other.IsPausedShovel(twin)
			if s.Component == shovel.Kind && !same {
				changed = append(changed, s)
			}
		}
	}
	return changed
}

// addDeletedBacklogs adds the queues with messages that the broker deletes together with their shovels.
func (p *Preview) addDeletedBacklogs() {
	c := &p.change
	if c.Counts == nil {
		return
	}
	for _, s := range p.changedShovels(c.Before, c.After) {
		if _, stays := c.After.Parameter(s.Vhost, shovel.Kind, s.Name); stays {
			continue
		}
		for _, q := range shovel.Backlogs(c.Before, s.Vhost, s.Name) {
			holds, known := c.contents(q)
			o := &object{queue: q}
			l := loss{effect: DropsMessages, Risk: importplan.Risk{When: importplan.AtOnce}, shovel: s.Name, unknown: !known}
			if known {
				l.Messages, o.dropped = holds.Messages(), holds.Messages()
			}
			if holds.Messages() > 0 {
				o.addLoss(l)
			}
			p.objects = p.Queues.add(p.objects, o)
		}
	}
}

// backlogSentence describes the loss of the backlog queues in g.
func (l *loss) backlogSentence(g *group) string {
	if l.unknown {
		return fmt.Sprintf("The messages that wait for the shovel %s will be deleted with it. Their number is not known now.", quoted(l.shovel))
	}
	return fmt.Sprintf("The shovel %s has not yet moved %s, which will be deleted with it.", quoted(l.shovel), Plural(g.messages, "message"))
}

// endedBacklogs returns warnings about the shovels that lose the queue which they have bound to an exchange of their source. That
// queue is usually on another broker, so its messages cannot be counted.
func (p *Preview) endedBacklogs() (warnings []string) {
	for _, s := range p.changedShovels(p.change.Before, p.change.After) {
		text := p.endOfBacklog(s)
		if text != "" {
			warnings = append(warnings, p.placed(s.Vhost, text))
		}
	}
	return firstSentences(warnings, "warning")
}

// endOfBacklog says how the change costs a shovel its queue on the source, or returns "".
func (p *Preview) endOfBacklog(s *meta.Parameter) string {
	c := &p.change
	before, _ := shovel.Summarise(s) // a shovel that cannot run has no queue
	durable := shovel.RemoteBacklog(c.Before, s.Vhost, s.Name)
	if before.BacklogAt == "" || (durable == "" && c.Before.IsPausedShovel(s)) {
		return ""
	}
	if durable == "" {
		text := fmt.Sprintf("The shovel %s will disconnect from %s, which deletes its temporary queue with any messages that wait there.", quoted(s.Name), before.From)
		if c.After.IsPausedShovel(s) {
			text += " It also misses what is published while it is paused."
		}
		return text
	}
	changed, stays := c.After.Parameter(s.Vhost, s.Component, s.Name)
	if !stays {
		return fmt.Sprintf("The queue %s in %s will be deleted with the shovel %s, with any messages that wait there.", quoted(durable), before.BacklogAt, quoted(s.Name))
	}
	after, _ := shovel.Summarise(changed)
	if after.BacklogAt == before.BacklogAt {
		return ""
	}
	return fmt.Sprintf("The shovel %s will leave its queue %s in %s. Unless the shovel finds that queue at its new source, the queue goes on "+
		"filling, and expires after %d days with any messages that wait there.", quoted(s.Name), quoted(durable), before.BacklogAt, shovel.RemoteBacklogDays)
}

// missingDeadLetterExchanges returns warnings about the new or changed HTTP shovels that are to dead-letter messages, but cannot.
func (p *Preview) missingDeadLetterExchanges() (warnings []string) {
	c := &p.change
	for _, s := range p.changedShovels(c.After, c.Before) {
		summary, _ := shovel.Summarise(s) // startedShovels reports an invalid shovel
		old, existed := c.Before.Parameter(s.Vhost, s.Component, s.Name)
		source := summary.DeadLettersFrom
		if source == nil || (existed && bytes.Equal(old.Value, s.Value)) { // it is only being paused
			continue
		}
		if q, exists := c.After.Queue(source.Vhost, source.Name); exists {
			source = q
		}
		if _, after := c.Queue(source); !after.Settings.DeadLetter {
			text := fmt.Sprintf("The shovel %s has dest-dead-letter-on, but the queue %s has no dead-letter exchange. "+
				"Until it has one, the shovel will keep such a message and try it again.", quoted(s.Name), quoted(source.Name))
			warnings = append(warnings, p.placed(s.Vhost, text))
		}
	}
	return firstSentences(warnings, "warning")
}

// startedShovels returns a sentence for each shovel that the change adds, and for each that it alters and that is not paused.
func (p *Preview) startedShovels() (sentences []string) {
	for _, s := range p.changedShovels(p.change.After, p.change.Before) {
		_, existed := p.change.Before.Parameter(s.Vhost, s.Component, s.Name)
		isPaused := p.change.After.IsPausedShovel(s)
		if isPaused && existed {
			continue
		}
		summary, err := shovel.Summarise(s)
		err = cmp.Or(err, summary.Refusal(p.change.HTTPAllow))
		text := fmt.Sprintf("The shovel %s will at once move messages from %s to %s.", quoted(s.Name), summary.From, summary.To)
		if isPaused {
			text = fmt.Sprintf("The shovel %s will be paused. Once it is resumed, it moves messages from %s to %s.", quoted(s.Name), summary.From, summary.To)
		}
		// A shovel declares a missing queue, so with a mistyped name it would run without any sign of trouble.
		// The user may have no right to know the queues of another virtual host.
		for _, q := range summary.LocalQueues {
			if _, exists := p.change.After.Queue(q.Vhost, q.Name); !exists && q.Vhost == s.Vhost {
				text += fmt.Sprintf(" The queue %s does not exist yet.", quoted(q.Name))
			}
		}
		if err != nil {
			text = fmt.Sprintf("The shovel %s will not run: %v.", quoted(s.Name), err)
		}
		sentences = append(sentences, p.placed(s.Vhost, text))
	}
	return sentences
}
