package frame

import (
	"bytes"
	"math"
	"strings"
	"testing"
)

type performative interface {
	Read(*Fields) error
	Append(b []byte, channel uint16) []byte
}

type emptyTransfer struct{ Transfer }

func (t *emptyTransfer) Append(b []byte, channel uint16) []byte {
	return t.Transfer.Append(b, channel, nil, nil)
}

// rewrite reads a frame and writes it again, or returns nil.
func rewrite(b []byte) []byte {
	var f Frame
	if size, err := f.Parse(b, 1<<20); err != nil || size > len(b) {
		return nil
	}
	p := map[Kind]performative{
		KindOpen: new(Open), KindBegin: new(Begin), KindAttach: new(Attach), KindFlow: new(Flow),
		KindTransfer: new(emptyTransfer), KindDisposition: new(Disposition), KindDetach: new(Detach),
	}[f.Kind]
	if p == nil || p.Read(&f.Fields) != nil {
		return nil
	}
	if a, is := p.(*Attach); is {
		source, err := ParseTerminus(a.Source)
		if err != nil {
			return nil
		}
		a.Source = source.Encode()
	}
	return p.Append(nil, f.Channel)
}

func FuzzFrames(f *testing.F) {
	source := Terminus{Kind: KindSource, Address: "a", Expiry: "never", DefaultOutcome: Released, Capabilities: []string{"topic"}}
	for _, p := range []performative{
		&Open{Container: "c", FrameMax: 512, Desired: []string{"a", "b"}}, &Begin{RemoteChannel: Some(1), HandleMax: 300},
		&Attach{Name: "n", Receiver: true, Source: source.Encode()}, &Flow{Handle: Some(0), Drain: true},
		&emptyTransfer{Transfer{ID: Some(1 << 31), State: Accepted, Aborted: true}}, &Disposition{Last: 9, State: Accepted},
		&Detach{Error: Errorf(NotFound, "no")},
	} {
		b := p.Append(nil, 3)
		if !bytes.Equal(rewrite(b), b) {
			f.Errorf("%+v is read as %x", p, rewrite(b))
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if once := rewrite(b); !bytes.Equal(rewrite(once), once) {
			t.Errorf("%x is read as %x", once, rewrite(once))
		}
	})
}

func TestRemaining(t *testing.T) {
	for _, c := range [][4]uint32{{10, 5, 8, 7}, {2, 5, 8, 0}, {10, math.MaxUint32, 1, 8}, {math.MaxUint32, 4, 4, math.MaxUint32}, {10, 9, 8, 10}} {
		if got := Remaining(c[0], c[1], c[2]); got != c[3] {
			t.Errorf("%v: got %d", c, got)
		}
	}
}

func TestSizes(t *testing.T) {
	const most = math.MaxUint32
	if n := len((&Transfer{Handle: most, ID: Some(most), Format: most}).Append(nil, 0, nil, nil)); n > TransferOverhead {
		t.Errorf("a transfer takes %d bytes", n)
	}
	if n := len((&Detach{Handle: most, Error: Errorf(CreditExceeded, "%s", strings.Repeat("ä", 999))}).Append(nil, 0)); n > MinSize {
		t.Errorf("a detach takes %d bytes", n)
	}
}
