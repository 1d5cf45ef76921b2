package quota

import (
	"testing"
	"testing/synctest"
	"time"
)

type source struct{ used, measurements int64 }

func (*source) Limit() int64 { return 6400 }

func (s *source) Measure() int64 {
	s.measurements++
	return s.used
}

func TestLeakLeavesRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, s, leaky := new(Pool), new(source), new(Account)
		for p.Admit(s, leaky, 1) {
			s.used++
		}
		if s.used != 4800 {
			t.Errorf("one client got %d bytes", s.used)
		}
		for p.Admit(s, new(Account), 1) {
			s.used++
		}
		if used, refused := p.Usage(s); used != 6400 || refused != 2 || s.measurements > measureShare+1 {
			t.Errorf("%d bytes, %d refusals, %d measurements", used, refused, s.measurements)
		}
		s.used = 0
		time.Sleep(minAge)
		for range 10000 { // each is freed at once
			if !p.Admit(s, leaky, 10) {
				t.Fatal("refused with nothing in use")
			}
		}
		if p.Admit(s, &Account{Pending: 6400}, 1) {
			t.Error("pending bytes do not count")
		}
	})
}
