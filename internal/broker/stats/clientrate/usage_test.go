package clientrate

import "testing"

func TestUsage_CapacityIsTheTimeWithoutWaiting(t *testing.T) {
	t.Parallel()
	u := Usage{}
	u.Note(1000, false)
	if c := u.Capacity(1000); c != 1 {
		t.Errorf("at first %v, want 1", c)
	}
	u.Note(2000, true)  // messages start to wait after one second
	u.Note(4000, false) // and wait for two seconds
	if c := u.Capacity(5000); c != 1 {
		t.Errorf("within the window %v, want the last one's", c)
	}
	if c := u.Capacity(9000); c != 0.75 {
		t.Errorf("two of eight seconds of waiting give %v, want 0.75", c)
	}
	u.Note(9000, true)
	if c := u.Capacity(19000); c != 0 || u.Active != 9000 {
		t.Errorf("a consumer that takes nothing gives %v, active at %d", c, u.Active)
	}
	if c := u.Capacity(18000); c != 0 {
		t.Errorf("a clock that went back gives %v", c)
	}
}
