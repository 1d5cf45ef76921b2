package mgmt

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"amqpd/broker"
	"amqpd/cluster/meta"
	"amqpd/mgmt/internal/findings"
	"amqpd/mgmt/internal/webhook"
	"amqpd/mgmt/nodes"
)

// Webhook says where findings are announced.
type Webhook struct {
	URL   string        // a secret; "" for no webhook
	Delay time.Duration // how long a warning must last to be announced
}

// announcerStopTimeout is how long a stop waits for records that are being stored. A request ends at once.
const announcerStopTimeout = time.Second

// announcer runs the webhook on a goroutine of its own, and is its webhook.Host.
type announcer struct {
	s        *Server
	checked  chan struct{} // has an element if a round is due
	failures atomic.Uint64
	stop     func()
}

func startAnnouncer(s *Server, o Webhook) *announcer {
	a := &announcer{s: s, checked: make(chan struct{}, 1), stop: func() {}}
	if o.URL == "" {
		return a
	}
	s.nodes.SetWebhook(nodes.Webhook{On: true})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		a.run(ctx, webhook.New(o.URL, o.Delay, a, s.log))
	}()
	a.stop = func() {
		cancel()
		s.nodes.SetWebhook(nodes.Webhook{})
		select {
		case <-done:
		case <-time.After(announcerStopTimeout):
		}
	}
	return a
}

func (a *announcer) run(ctx context.Context, n *webhook.Notifier) {
	for {
		select {
		case <-a.checked:
			n.Round(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// wake asks for a round without waiting.
func (a *announcer) wake() {
	select {
	case a.checked <- struct{}{}:
	default:
	}
}

// State implements webhook.Host. A node without a majority announces only that, because the rest of its view may be stale.
func (a *announcer) State() webhook.State {
	b, report, all, majority := a.s.broker, a.s.findings.latest(), a.s.nodes.Nodes(), a.hasMajority()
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
			Silent: f.MutedUntil != 0 || f.Consequence || !majority && !f.IsLostMajority(),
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

func (a *announcer) hasMajority() bool {
	c := a.s.broker.Cluster()
	return c == nil || c.Leased()
}

// Store implements webhook.Host. It leaves the last space of a full disk to the messages.
func (a *announcer) Store(changes map[string]*webhook.Record) bool {
	b := a.s.broker
	if !a.hasMajority() || b.Alarms()&broker.AlarmDisk != 0 {
		return false
	}
	exposed := len(a.s.membersOfRelease("0.5.0")) > 0 // that release lists the records to every policymaker
	var batch meta.Batch
	for id, record := range changes {
		name := meta.AnnouncedPrefix + id
		_, stored := b.Definitions().GlobalParameter(name)
		switch {
		case record != nil && exposed:
			batch.Commands = append(batch.Commands, putFindingRecord(name, record.Anonymous()))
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
