package notes

// The model of dead letters has one message, its source queue on two in-sync disks, and a target queue. A consumer
// rejects the message in a transaction, and the source queue may be retired at any time.

// The rules for dead letters.
const (
	letterLogged  without = "a new leader takes a message with a letter note for a dead letter"
	targetFirst   without = "a dead letter is settled only when its target has it"
	noteLast      without = "a letter note is settled with its message, or later"
	commitNote    without = "a commit of a rejection waits until the disks have been sent all entries"
	commitSettled without = "that commit then waits for the settlements, because a settled note is never sent"
	retireNote    without = "a queue is retired only when the disks have been sent all entries"
)

// The stages of the commit of a rejection.
const (
	noCommit = iota
	awaitsEntries
	awaitsSettlements
	answered
)

// letterLog is what the leader's memory or a disk has of the source queue.
type letterLog struct{ message, note bool }

type letter struct {
	leader letterLog
	disks  [2]letterLog
	dead   bool // the leader lists the message as a dead letter
	commit uint8

	arrived     bool // the target has stored it
	retired     bool
	retiredDead bool // it was a dead letter when its queue was retired
}

func firstLetter() letter {
	confirmed := letterLog{message: true}
	return letter{leader: confirmed, disks: [2]letterLog{confirmed, confirmed}}
}

func (l *letter) violation() string {
	switch {
	case l.commit == answered && l.leader.message && !l.dead:
		return "a message is ready after its rejection was committed"
	case (l.commit == answered || l.retiredDead) && !l.leader.message && !l.arrived:
		return "a dead letter is lost"
	}
	return ""
}

// entriesSent reports whether no disk lacks an entry that the leader still has.
func (l *letter) entriesSent() bool { return !l.leader.note || (l.disks[0].note && l.disks[1].note) }

// settlementsSent reports whether no disk has the message after the leader has settled it.
func (l *letter) settlementsSent() bool {
	return l.leader.message || (!l.disks[0].message && !l.disks[1].message)
}

// nextLetter visits the successors of s.
func (off without) nextLetter(s *letter, visit func(*letter, string)) {
	step := func(name string, enabled bool, change func(t *letter)) {
		if enabled {
			t := *s
			change(&t)
			visit(&t, name)
		}
	}
	ready := s.leader.message && !s.dead
	step("reject", ready && !s.retired, func(t *letter) { t.dead, t.leader.note, t.commit = true, true, awaitsEntries })
	step("the entries are safe", s.commit == awaitsEntries && (s.entriesSent() || off == commitNote), func(t *letter) { t.commit = awaitsSettlements })
	step("answer the commit", s.commit == awaitsSettlements && (s.settlementsSent() || off == commitSettled), func(t *letter) { t.commit = answered })
	step("the target stores it", s.dead, func(t *letter) { t.arrived = true })
	step("settle", s.dead && (s.arrived || off == targetFirst), func(t *letter) { t.leader, t.dead = letterLog{}, false })
	step("retire", !s.retired && (s.entriesSent() || off == retireNote), func(t *letter) { t.retired, t.retiredDead = true, s.dead })
	step("the retired queue purges itself", s.retired && ready, func(t *letter) { t.leader.message = false })
	for i, d := range s.disks {
		stale := s.leader.message // the note is of an earlier leader
		step("send the note", s.leader.note, func(t *letter) { t.disks[i].note = true })
		step("send the message again", s.leader.message, func(t *letter) { t.disks[i] = s.leader })
		step("settle the message on a disk", !s.leader.message, func(t *letter) { t.disks[i].message = false })
		step("settle the note on a disk", !s.leader.note && (!d.message || stale || off == noteLast), func(t *letter) { t.disks[i].note = false })
		step("fail over", true, func(t *letter) {
			t.leader = letterLog{message: d.message, note: d.message && d.note}
			t.dead = t.leader.note && off != letterLogged
			if s.commit != answered {
				t.commit = noCommit
			}
		})
	}
}
