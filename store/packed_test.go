package store

import (
	"slices"
	"testing"
)

func TestPacked_KeepsEveryField(t *testing.T) {
	entries := []Entry{
		{Seq: 3, Pos: makePos(1, 64), Size: 10},
		{Seq: 4, Pos: makePos(1, 128), Size: 10},
		{Seq: 9, Pos: makePos(transientSegment|2, 0), Size: 1 << 20, Expiry: 5, Deliveries: 2, Priority: 3, Flags: FlagRedelivered},
		{Seq: 10, Pos: makePos(1, 192), Due: 77, Key: Key{1, 2}},
		{Seq: 11, Pos: makePos(1, 256)},
	}
	if got := Pack(entries).Unpack(entries[:1:1]); !slices.Equal(got[1:], entries) {
		t.Errorf("got %+v", got[1:])
	}
	if got := Packed(nil).Unpack(nil); got != nil {
		t.Errorf("nothing unpacks to %+v", got)
	}
}
