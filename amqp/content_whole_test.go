package amqp

import (
	"bytes"
	"reflect"
	"testing"
)

// assembleThree passes the first three frames of b to a, and returns their size if they are a message on channel 1.
func assembleThree(a *Assembler, b []byte, maxPayload uint32) (used int) {
	done := false
	for _, typ := range []byte{FrameMethod, FrameHeader, FrameBody} {
		f, n, err := ParseFrame(b[used:], maxPayload)
		if err != nil || n == 0 || f.Type != typ || f.Channel != 1 || done {
			return 0
		}
		switch typ {
		case FrameMethod:
			err = a.Method(SplitMethod(f.Payload))
		case FrameHeader:
			done, err = a.Header(f.Payload)
		default:
			done, err = a.Body(f.Payload)
		}
		if err != nil {
			return 0
		}
		used += n
	}
	if c := a.Content(); !done || c.TooLarge || c.Method != MethodBasicPublish {
		return 0
	}
	return used
}

// FuzzWhole checks that the shortcut takes exactly the messages that the frames give one by one.
func FuzzWhole(f *testing.F) {
	message := BasicPublish{Exchange: "x", RoutingKey: "k", Mandatory: true}.Append(nil, 1)
	message = AppendHeaderFrame(message, 1, headerPayload(60, 0, 4))
	message = AppendBodyFrames(message, 1, []byte("body"), 0)
	f.Add(AppendHeartbeat(bytes.Clone(message)), uint32(0), uint8(0))
	for i := range message {
		changed := bytes.Clone(message)
		changed[i] ^= 1
		f.Add(changed, uint32(0), uint8(0))
		f.Add(message[:i], uint32(0), uint8(0))
		f.Add(message, uint32(i), uint8(0))
		f.Add(message, uint32(0), uint8(i))
	}
	f.Fuzz(func(t *testing.T, in []byte, maxPayload uint32, maxBody uint8) {
		whole, single := Assembler{Max: uint64(maxBody)}, Assembler{Max: uint64(maxBody)}
		got, want := whole.Whole(in, 1, maxPayload), assembleThree(&single, in, maxPayload)
		if got != want || whole.Pending() {
			t.Fatalf("%d bytes, want %d; pending %t", got, want, whole.Pending())
		}
		if got > 0 && !reflect.DeepEqual(whole.Content(), single.Content()) {
			t.Fatalf("%+v, want %+v", whole.Content(), single.Content())
		}
		if single.Pending() && single.Whole(in, 1, maxPayload) != 0 {
			t.Fatal("a message was taken in the middle of another")
		}
	})
}
