package mgmt

import (
	"context"
	"strings"
	"time"

	"amqpd/mgmt/findings"
	"amqpd/mgmt/timeline"
)

// startRecorder starts the worker that records findings for the timeline. The findings monitor wakes it after each check.
func (s *Server) startRecorder() {
	if s.trail == nil {
		return
	}
	var recorder *timeline.Recorder
	started := time.UnixMilli(s.clock())
	s.recorder.start(func(context.Context) {
		if recorder == nil {
			recorder = timeline.NewRecorder(s.trail, started) // not in New, because it waits for the disk
		}
		recorder.Record(s.timelineCheck())
		s.findings.inherited.Store(new(recorder.Inherited()))
	}, func() {})
}

// timelineCheck converts the latest findings. A node without a majority records only what it knows by itself, because the
// rest of its view may be stale.
func (s *Server) timelineCheck() *timeline.Check {
	report, majority, own := s.findings.latest(), s.hasMajority(), s.broker.NodeName()
	check := &timeline.Check{At: time.UnixMilli(report.At), Partial: report.Partial || !majority}
	for _, n := range s.nodes.Nodes() {
		isWitness := n.Name != own && n.Running && n.Known
		if isWitness && (check.OldestPeer.IsZero() || n.Started.Before(check.OldestPeer)) {
			check.OldestPeer = n.Started
		}
	}
	for i := range report.Findings {
		f := &report.Findings[i]
		isOwn := f.Node == own || f.IsLostMajority()
		if f.IsNodeDown() || (!majority && !isOwn) { // the records of the failover tell of a node that is down
			continue
		}
		check.Findings = append(check.Findings, timeline.Finding{
			ID: f.ID(), Code: f.Code, Subject: f.Subject, Severity: f.Severity.String(),
			Vhost: f.Vhost, Name: f.Name, Node: f.Node, User: f.User, IsOwn: isOwn,
			Words: func() (full, public timeline.Words) { return wordsOf(f), wordsOf(new(findings.Viewer).Redact(f)) },
		})
	}
	return check
}

// wordsOf leaves out the advice, which is of no use afterwards. Only an alarm has its evidence there.
func wordsOf(f *findings.Finding) timeline.Words {
	var evidence []string
	if f.IsAlarm() {
		evidence = append(evidence, f.Advice)
	}
	for _, fact := range f.Related {
		evidence = append(evidence, fact.Text)
	}
	return timeline.Words{Summary: f.Summary, Evidence: strings.Join(evidence, " ")}
}
