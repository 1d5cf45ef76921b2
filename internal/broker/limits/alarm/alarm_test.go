package alarm

import (
	"testing"
)

func TestState_BlocksUntilTheLastAlarmClears(t *testing.T) {
	var s State
	var waiting <-chan struct{}
	for i, step := range []struct {
		do     func()
		own    Set
		reason string
	}{
		{func() { s.Switch(Memory, true) }, Memory, "low on memory"},
		{func() { s.SetOthers(Disk) }, Memory, "low on disk & memory"},
		{func() { s.Switch(Memory, false) }, 0, "low on disk"},
		{func() { s.SetOthers(0) }, 0, ""},
		{func() { s.SetFull(true) }, Disk, "low on disk"},
		{s.End, Disk, ""},
	} {
		step.do()
		own, woken := s.Apply(), false
		select {
		case <-waiting:
			woken = true
		default:
		}
		reason, cleared, on := s.Wait()
		if own != step.own || reason != step.reason || woken == on {
			t.Errorf("step %d: own alarms %d, reason %q, woken %v", i, own, reason, woken)
		}
		waiting = cleared
	}
}
