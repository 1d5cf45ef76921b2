package tenant

import "testing"

func spaceWith(stored int64) *Space {
	s := new(Space)
	s.measured(measurement{limit: 1e6, stored: stored, nodes: 1, backlogs: map[string]bool{"jobs": true}}, false)
	return s
}

func TestSpace_Verdicts(t *testing.T) {
	for name, c := range map[string]struct {
		stored  int64
		request request
		want    verdict
	}{
		"a fan-out that fits":     {5e5, request{more: 5.5e5}, granted},
		"a fan-out that does not": {5e5, request{more: 5.6e5, worker: true}, blocked},
		"an unknown message":      {1e6, request{}, blocked},
		"a job":                   {1e6, request{routed: true, queues: []string{"log", "jobs"}}, blocked},
		"a result":                {1e6, request{routed: true, queues: []string{"log"}}, granted},
		"a worker after lowering": {9e6, request{worker: true}, granted},
	} {
		if got := spaceWith(c.stored).judge(&c.request); got != c.want {
			t.Errorf("%s: verdict %d, want %d", name, got, c.want)
		}
	}
}

func TestSpace_OldFiguresRenewNoAllowance(t *testing.T) {
	s := spaceWith(0)
	for range 1000 {
		s.Copy(1, 1e4)
		s.measured(s.measurement, false)
	}
	if got := s.charged.Load(); got != 5e5 {
		t.Errorf("%d bytes were admitted", got)
	}
}

func TestSpace_DeadLettersLeaveRoomForWorkers(t *testing.T) {
	s := spaceWith(1e6)
	for range 1000 {
		s.Spread(1, 1000)
		s.measured(measurement{limit: 1e6, stored: 1e6 + s.charged.Load(), covered: s.charged.Load(), nodes: 1}, false)
	}
	if v := s.judge(&request{worker: true}); s.stored != 1.05e6 || v != granted {
		t.Errorf("%d bytes are stored, and a worker gets verdict %d", s.stored, v)
	}
}

func TestSpace_QueueThatCountedTwiceDoesNotWidenTheReserve(t *testing.T) {
	s, worker := spaceWith(2e6), request{worker: true}
	before := s.decide(&worker)
	s.measured(measurement{limit: 1e6, stored: 1e6, nodes: 1}, true)
	s.measured(measurement{limit: 1e6, stored: 1e6, nodes: 1}, false)
	within := s.judge(&worker)
	s.measured(measurement{limit: 1e6, stored: 1.1e6, nodes: 1}, false)
	beyond := s.judge(&worker)
	if before != granted || within != granted || beyond != blocked {
		t.Errorf("a worker gets the verdicts %d, %d and %d", before, within, beyond)
	}
}

func TestSpace_WillsAreBounded(t *testing.T) {
	s := spaceWith(1e6)
	if !s.AcceptWill(4e4) || s.AcceptWill(4e4) || !s.AcceptWill(100) {
		t.Errorf("%d bytes of wills were accepted", s.wills)
	}
}

func TestCopyNowCountsCopiesThatARoundHasMissed(t *testing.T) {
	var s Space
	s.measured(measurement{limit: 100, nodes: 1}, false)
	first := s.CopyNow(1, 60)
	s.measured(measurement{limit: 100, covered: 60, nodes: 1}, false)
	early := s.CopyNow(1, 60)
	s.measured(measurement{limit: 100, covered: 60, nodes: 1}, false)
	late := s.CopyNow(1, 60)
	if !first || early || !late {
		t.Errorf("granted at first: %t, after one round: %t, after two: %t", first, early, late)
	}
}
