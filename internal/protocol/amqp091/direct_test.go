package amqp091

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// largeFrames returns a connection with frames of 64 KiB, after its handshake.
func largeFrames(t *testing.T) *fakeBroker {
	b := newFakeBroker(t)
	b.feed(handshake(), 1000)
	c := b.codec.(*conn)
	c.frameMax, c.channels[1].content.Max, c.channels[2].content.Max = 64<<10, 0, 0
	return b
}

// largeHead returns the method and header of a message.
func largeHead(channel uint16, size int) []byte {
	b := amqp.BasicPublish{RoutingKey: "q"}.Append(nil, channel)
	return amqp.AppendHeaderFrame(b, channel, amqp.AppendHeaderPayload(nil, uint64(size), &amqp.PropertyList{}))
}

func bodyFrames(channel uint16, size int) []byte {
	body := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(channel)}).Read(body)
	return amqp.AppendBodyFrames(nil, channel, body, 64<<10)
}

// feedDirectly is like feed, but uses the codec's space and reads of random sizes. It returns the bytes read into that space.
func (b *fakeBroker) feedDirectly(input []byte, random *rand.Rand) (direct int) {
	d := b.codec.(protocol.DirectDecoder)
	var buffer []byte
	for len(input) > 0 {
		read := input[:min(len(input), 1+random.IntN(1<<random.IntN(18)))]
		input = input[len(read):]
		if len(buffer) == 0 {
			n := copy(d.Space(), read)
			d.Filled(n)
			read, direct = read[n:], direct+n
		}
		buffer = append(buffer, read...)
		p, err := b.codec.Decode(buffer)
		if b.Flush(); err != nil {
			b.record(true, "hang up")
			break
		}
		rest := slices.Clone(buffer[p.Used:])
		clear(buffer)
		buffer = rest
	}
	return direct
}

// Reading into the codec's space has the same result as passing it everything at once, also for broken input.
func TestDirect_DoesNotChangeTheResult(t *testing.T) {
	badEnd := bodyFrames(1, 400_000)
	badEnd[3*64<<10-1] = 0
	half := 3 * 64 << 10
	for name, parts := range map[string][][]byte{
		"two and a small one": {largeHead(1, 400_000), bodyFrames(1, 400_000), largeHead(1, 300_000), bodyFrames(1, 300_000), appendPublish(nil, 1, []byte("m"))},
		"interleaved": {
			largeHead(1, 400_000), bodyFrames(1, 400_000)[:half], amqp.AppendHeartbeat(nil), largeHead(2, 300_000), bodyFrames(2, 300_000),
			bodyFrames(1, 400_000)[half:],
		},
		"bad end":          {largeHead(1, 400_000), badEnd},
		"more than stated": {largeHead(1, 300_000), bodyFrames(1, 400_000), appendPublish(nil, 1, nil)},
		"without a header": {largeHead(1, 300_000), bodyFrames(1, 300_000), bodyFrames(1, 300_000)},
	} {
		input, whole, direct := bytes.Join(parts, nil), largeFrames(t), 0
		whole.feed(input, len(input))
		for seed := range uint64(8) {
			b := largeFrames(t)
			if seed%2 == 0 {
				direct += b.feedDirectly(input, rand.New(rand.NewPCG(seed, 0)))
			} else {
				b.feed(input, int(seed*seed*1777))
			}
			if !slices.Equal(b.calls, whole.calls) {
				t.Fatalf("%s, seed %d: %.80q, want %.80q", name, seed, b.calls, whole.calls)
			}
		}
		if direct == 0 {
			t.Errorf("%s: nothing was read directly", name)
		}
	}
}

func TestDirect_ChannelClosesInsideAFrame(t *testing.T) {
	b, input := largeFrames(t), append(largeHead(1, 400_000), bodyFrames(1, 400_000)...)
	b.feed(input[:100_000], 100_000)
	d := b.codec.(protocol.DirectDecoder)
	space := d.Space()
	before := slices.Clone(space)
	if b.codec.CloseChannel(1, amqp.NotFound(0, "gone")); len(space) == 0 || d.Space() != nil {
		t.Fatalf("%d bytes of space before the close, %d after it", len(space), len(d.Space()))
	}
	b.feed(appendPublish(input[100_000:], 2, []byte("next")), 10_000)
	if last := b.calls[len(b.calls)-1]; !strings.HasSuffix(last, " next") || !bytes.Equal(space, before) {
		t.Errorf("the last call is %.80q, or released memory was written to", last)
	}
}

func TestDirect_AnnouncedFrameTakesNoMemory(t *testing.T) {
	p, err := largeFrames(t).codec.Decode(amqp.AppendFrameHeader(largeHead(1, 100<<20), amqp.FrameBody, 1, 60_000))
	if err != nil || p.Held > 100 {
		t.Errorf("%d bytes are held: %v", p.Held, err)
	}
}
