package mgmt

import (
	"slices"
	"sync/atomic"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/findings"
	"amqpd/mgmt/nodes"
	"amqpd/mgmt/webhook"
)

// Webhook says where findings are announced.
type Webhook struct {
	URL   string        // a secret; "" for no webhook
	Delay time.Duration // how long a warning must last to be announced
}

// announcer runs the webhook, and is its webhook.Host.
type announcer struct {
	recordWorker
	s        *Server
	failures atomic.Uint64
}

func startAnnouncer(s *Server, o Webhook) *announcer {
	a := &announcer{s: s}
	if o.URL != "" {
		s.nodes.SetWebhook(nodes.Webhook{On: true})
		a.start(webhook.New(o.URL, o.Delay, a, s.log).Round, func() { s.nodes.SetWebhook(nodes.Webhook{}) })
	}
	return a
}

// State implements webhook.Host. A node without a majority announces only that, because the rest of its view may be stale.
func (a *announcer) State() webhook.State {
	b, report, all, majority := a.s.broker, a.s.findings.latest(), a.s.nodes.Nodes(), a.s.hasMajority()
	state := webhook.State{
		Cluster: b.ClusterName(), Node: b.NodeName(), CheckedAt: report.At, Partial: report.Partial || !majority,
		Records: meta.FindingRecords[webhook.Record](b.Definitions(), meta.AnnouncedPrefix), Sends: isSender(all, b.ID()),
	}
	for i := range all {
		if !all[i].Running {
			state.Down = append(state.Down, all[i].Name)
		}
	}
	for i := range report.Findings {
		f := &report.Findings[i]
		if f.Severity == findings.Info || f.IsFailedWebhook() {
			continue
		}
		shown := webhook.Finding{
			ID: f.ID(), Kind: f.Code, Subject: f.Subject, Severity: f.Severity.String(),
			Vhost: f.Vhost, Name: f.Name, Node: f.Node, User: f.User, Summary: f.Summary, Advice: f.Advice, Since: f.Since,
			Heading: f.Heading, Problem: f.Problem(), Silent: f.MutedUntil != 0 || f.Consequence || (!majority && !f.IsLostMajority()),
		}
		for _, fact := range f.Related {
			shown.Related = append(shown.Related, fact.Text)
		}
		state.Findings = append(state.Findings, shown)
	}
	return state
}

// isSender reports whether no running node before this one has a webhook that works.
func isSender(byName []nodes.Node, own string) bool {
	first := slices.IndexFunc(byName, func(n nodes.Node) bool { return n.ID == own || n.Running && n.Webhook == nodes.Webhook{On: true} })
	return byName[first].ID == own
}

// Store implements webhook.Host.
func (a *announcer) Store(changes map[string]*webhook.Record) bool {
	if !a.s.mayStoreRecords() {
		return false
	}
	b := a.s.broker
	var batch meta.Batch
	for id, record := range changes {
		name := meta.AnnouncedPrefix + id
		_, stored := b.Definitions().GlobalParameter(name)
		switch {
		case record != nil:
			batch.Commands = append(batch.Commands, putFindingRecord(name, record))
		case stored:
			batch.Commands = append(batch.Commands, meta.DeleteGlobalParameter{Name: name})
		}
	}
	return len(batch.Commands) == 0 || b.Apply(batch) == nil
}

// Delivered implements webhook.Host.
func (a *announcer) Delivered(failure string) {
	if failure != "" {
		a.failures.Add(1)
	}
	a.s.nodes.SetWebhook(nodes.Webhook{On: true, Failure: failure})
}
