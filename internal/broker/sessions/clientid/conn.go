package clientid

import (
	"encoding/binary"
	"net"
	"os"
	"time"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/message"
	"amqpd/internal/plumbing/varint"
	"amqpd/internal/policy"
)

// A node with named clients keeps a Conn to every other node:
//
//	dialling node ── claims, keys of its taps ──► serving node
//	              ◄── answers, matching messages ──
//
// Everything that the serving node knows of the other ends with the link, and a new link begins with all
// claims and keys. A frame is its kind u8, the size u32 of the rest, a number and any number of strings.
// Numbers and the lengths of strings are varints.

// serviceClients is the service that a Conn connects to.
const serviceClients = "clients"

// linkFrame is the kind of a frame on a Conn.
type linkFrame uint8

const (
	linkPing     linkFrame = iota // in both directions: asks for a pong once all earlier frames are handled
	linkPong                      // the number of the ping
	linkClaim                     // time; virtual host, client ID
	linkHeld                      // like linkClaim, for a claim that no longer waits for an answer
	linkAnswer                    // the time of a claim
	linkListen                    // virtual host, exchange, key
	linkUnlisten                  // likewise
	linkRoute                     // for the messages that follow: number of exchanges; virtual host, exchanges, keys
	linkMessage                   // envelope, content header, body
)

const (
	linkFrameHead = 1 + 4 // bytes
	// linkPingInterval is the time between the pings of the dialling node. A link that is silent for
	// Timeout is closed.
	linkPingInterval = 500 * time.Millisecond
)

// Conn is either end of such a connection.
type Conn struct {
	nc  net.Conn
	out wire.Output

	unsynced bool       // guarded by out.Mu: a key or message was written after the last ping
	pinged   uint64     // guarded by out.Mu: number of the last ping
	syncs    []linkSync // guarded by out.Mu: oldest first
	route    *Route     // guarded by out.Mu: of the last message written
	fields   [][]byte   // the reader's scratch space
}

// linkSync is a wait for a pong.
type linkSync struct {
	ping uint64
	done chan struct{}
}

func newConn(nc net.Conn) *Conn {
	l := &Conn{nc: nc}
	l.out.InitPeer(nc)
	return l
}

// Output returns the sending half of the link.
func (l *Conn) Output() *wire.Output { return &l.out }

// writeFrame appends a frame to a link's output. REQUIRES out.Mu.
func writeFrame[S string | []byte](l *Conn, kind linkFrame, number uint64, fields ...S) {
	if l.out.Closed() {
		return
	}
	room := linkFrameHead + binary.MaxVarintLen64
	for _, f := range fields {
		room += binary.MaxVarintLen32 + len(f)
	}
	b := l.out.Tail(room)
	start := len(b)
	b = binary.AppendUvarint(append(b, byte(kind), 0, 0, 0, 0), number)
	for _, f := range fields {
		b = append(binary.AppendUvarint(b, uint64(len(f))), f...)
	}
	binary.BigEndian.PutUint32(b[start+1:], uint32(len(b)-start-linkFrameHead))
	l.out.SetTail(b)
}

// send appends a frame. The caller sees to the flush.
func (l *Conn) send(kind linkFrame, number uint64, fields ...string) {
	l.out.Mu.Lock()
	defer l.out.Mu.Unlock()
	writeFrame(l, kind, number, fields...)
	l.unsynced = l.unsynced || kind == linkListen
}

func (l *Conn) sendKey(kind linkFrame, k exchange.TapKey) {
	l.send(kind, 0, k.Vhost, k.Exchange, k.Key)
}

// WriteMessage appends a message for the other node's taps. REQUIRES out.Mu.
func (l *Conn) WriteMessage(r *Route, envelope, header, body []byte) {
	if r != l.route {
		fields := [][]byte{[]byte(r.Vhost)}
		for _, name := range r.Exchanges {
			fields = append(fields, []byte(name))
		}
		writeFrame(l, linkRoute, uint64(len(r.Exchanges)), append(fields, r.Keys...)...)
		l.route = r
	}
	writeFrame(l, linkMessage, 0, envelope, header, body)
	l.unsynced = true
}

// sync returns a channel that is closed when the other node has handled the keys and messages written so far,
// or the link has ended. It returns nil if that is already so. The caller sees to the flush.
func (l *Conn) sync() <-chan struct{} {
	l.out.Mu.Lock()
	defer l.out.Mu.Unlock()
	if l.unsynced && !l.out.Closed() {
		l.ping(make(chan struct{}))
	}
	if len(l.syncs) == 0 {
		return nil
	}
	return l.syncs[len(l.syncs)-1].done
}

// ping appends a ping whose pong closes done. REQUIRES out.Mu.
func (l *Conn) ping(done chan struct{}) {
	l.pinged++
	l.syncs, l.unsynced = append(l.syncs, linkSync{l.pinged, done}), false
	writeFrame[string](l, linkPing, l.pinged)
}

// ponged ends the waits up to a ping.
func (l *Conn) ponged(ping uint64) {
	l.out.Mu.Lock()
	defer l.out.Mu.Unlock()
	for len(l.syncs) > 0 && l.syncs[0].ping <= ping {
		close(l.syncs[0].done)
		l.syncs = l.syncs[1:]
	}
}

// linkHandler is what one end of a link does with its input.
type linkHandler interface {
	// handle handles a frame other than a ping or pong, and returns false if it is invalid. The fields are
	// valid until finish.
	handle(kind linkFrame, number uint64, fields [][]byte) bool
	// finish completes the frames so far, which came with a read of that many bytes.
	finish(read int)
}

// serve handles the link's input until it fails, and then closes it.
func (l *Conn) serve(h linkHandler) error {
	defer func() {
		_ = l.nc.Close()
		l.out.Close()
		l.out.Finish()
		l.ponged(^uint64(0))
	}()
	for in := wire.NewInput(wire.ReadSmall); ; {
		deadline := time.Now().Add(Timeout)
		_ = l.nc.SetReadDeadline(deadline)
		b, err := in.Read(l.nc)
		if err != nil {
			return err
		}
		if time.Now().After(deadline) { // this process was suspended, and no one waits for these claims any more
			return os.ErrDeadlineExceeded
		}
		used, need, valid := l.frames(b, h)
		h.finish(in.LastRead())
		if !valid {
			return peer.ErrBadReply
		}
		l.out.Flush()
		clear(l.fields)
		in.Consume(used, need)
	}
}

// frames handles the complete frames in b. It returns the number of bytes used, and the size of the incomplete
// frame that follows, or 0.
func (l *Conn) frames(b []byte, h linkHandler) (used, need int, valid bool) {
	for ; len(b)-used >= linkFrameHead; used += need {
		kind, size := linkFrame(b[used]), binary.BigEndian.Uint32(b[used+1:])
		if size > 2*policy.MaxMessage {
			return used, 0, false
		}
		if need = linkFrameHead + int(size); need > len(b)-used {
			return used, need, true
		}
		number, ok := l.split(b[used+linkFrameHead : used+need])
		switch {
		case !ok:
		case kind == linkPing:
			h.finish(0)
			l.send(linkPong, number)
		case kind == linkPong:
			l.ponged(number)
		default:
			ok = h.handle(kind, number, l.fields)
		}
		if !ok {
			return used, 0, false
		}
	}
	return used, 0, true
}

// split returns the number in a frame's payload, and leaves its strings in fields.
func (l *Conn) split(b []byte) (number uint64, ok bool) {
	l.fields = l.fields[:0]
	r := varint.NewReader(b)
	number = r.Uvarint()
	for r.Len() > 0 {
		l.fields = append(l.fields, r.Prefixed())
	}
	return number, !r.Failed()
}

// validLinkMessage reports whether the fields of a linkMessage are safe to pass to an encoder.
func validLinkMessage(fields [][]byte) bool {
	if len(fields) != 3 || len(fields[1]) < message.PropertiesAt {
		return false
	}
	_, _, err := amqp.SplitEnvelope(fields[0])
	return err == nil
}
