package relaywire

import (
	"fmt"
	"testing"
)

func TestMethod_ParsesANoticeOnceItIsComplete(t *testing.T) {
	frame := Notice{ID: NoticeMoved, Body: []byte("body")}.Append(nil, 7)
	var m Method
	for size := range len(frame) + 1 {
		if _, complete, err := m.Parse(frame[:size]); err != nil || complete != (size == len(frame)) {
			t.Fatalf("%d of %d bytes: complete %v, %v", size, len(frame), complete, err)
		}
	}
	if m.Channel != 7 || m.ID != NoticeMoved || string(m.Args) != "body" {
		t.Errorf("got %+v", m)
	}
}

// Nodes of earlier releases read these bytes.
func TestRequest_Format(t *testing.T) {
	got := fmt.Sprintf("% x", Request{Kind: RequestAllow, Body: []byte{0, 0, 0, 9}}.Append(nil, 2))
	if want := "03 00 00 00 00 00 07 05 00 02 00 00 00 09 ce"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
