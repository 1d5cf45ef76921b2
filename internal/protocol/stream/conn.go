package stream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/refusal"
)

// Limits on the size of a frame, in bytes.
const (
	handshakeFrameMax = 16 << 10 // a token as a password can be large
	requestFrameMax   = 1 << 20
	publishSlack      = 64 << 10 // for what surrounds the largest message, such as its filter value
)

const (
	// closeWait is how long the socket stays open for the client to read the last frame and hang up.
	closeWait = 3 * time.Second
	// dropWait is how long it stays open for pending output if the client is told nothing.
	dropWait = 100 * time.Millisecond
)

// state is the stage that a connection has reached. It only moves forward.
type state uint8

const (
	greeting state = 1 << iota // the client has not logged in
	tuning                     // Tune was sent
	opening                    // Tune was answered
	running                    // the connection is in a virtual host
	closing                    // only Close and its response are handled
	silent                     // frame boundaries are lost, so all input is ignored
)

// conn is the codec of one connection. The reader goroutine owns the fields unless a comment says
// otherwise.
type conn struct {
	server  *Server
	broker  protocol.Conn
	streams protocol.Streams // nil until the connection is open
	state   state
	request request // the frame that is being handled

	client    protocol.Client // the encoder reads FrameMax, which is fixed before the first publisher
	mechanism string
	deliverV2 atomic.Bool

	// Of the current Decode.
	maxMessage int  // bytes
	admitted   bool // Conn.Admit was called

	// mu guards what the encoder uses. Only the reader changes the map, so it reads it without mu.
	mu          sync.Mutex
	publishers  map[uint8]*publisher
	unconfirmed int // runs, of all publishers

	subscriptions map[uint8]*subscription
	updates       uint32 // ConsumerUpdate frames sent

	// While the broker starts a publisher or a subscription, its notifications wait in deferred: they
	// may be about the new one, and must follow the response.
	starting bool
	deferred []func()
}

var _ protocol.StreamCodec = (*conn)(nil)

// request is a frame from the client.
type request struct {
	fields
	key, version uint16
	correlation  uint32
}

// Decode implements [protocol.Codec].
func (c *conn) Decode(b []byte) (p protocol.Progress, err error) {
	c.admitted, c.maxMessage = false, int(c.broker.Settings().MaxMessageSize)
	for rest := b; len(rest) >= 4 && err == nil && c.state != silent; rest = b[p.Used:] {
		size := 4 + int64(binary.BigEndian.Uint32(rest))
		if size >= frameHead && len(rest) < frameHead || !c.acceptable(rest, size) {
			break
		}
		if size > int64(len(rest)) {
			// The buffer grows with what has arrived, and not at once to what a client announces.
			p.Need = int(min(size, max(2*requestFrameMax, int64(1)<<bits.Len(uint(len(rest))))))
			break
		}
		p.Used += int(size)
		err = c.handle(rest[4:size])
	}
	if c.state == silent {
		p.Used = len(b)
	}
	return p, err
}

// acceptable checks the size of the frame that b begins with, and closes the connection if it is not.
func (c *conn) acceptable(b []byte, size int64) bool {
	limit := int64(requestFrameMax)
	switch {
	case size < frameHead:
		c.refuse(codeUnknownFrame, fmt.Sprintf("a frame of %d bytes has no key and version", size-4))
		c.state = silent
		return false
	case c.streams == nil:
		limit = handshakeFrameMax
	case binary.BigEndian.Uint16(b[4:]) == keyPublish:
		limit = max(limit, int64(c.maxMessage), int64(c.server.FrameMax)) + publishSlack
	}
	if size-4 <= limit {
		return true
	}
	reason := fmt.Sprintf("a frame of %d bytes exceeds the limit of %d", size-4, limit)
	if c.state == greeting && string(b[:4]) == "AMQP" {
		reason = "this port serves the stream protocol, not AMQP"
	} else if c.state == greeting && b[0] == 0x16 && b[1] == 3 {
		reason = "this port serves the stream protocol without TLS"
	}
	c.refuse(codeFrameTooLarge, reason)
	c.state = silent
	return false
}

// handle handles one frame, without its size.
func (c *conn) handle(b []byte) error {
	r := &c.request
	*r = request{key: binary.BigEndian.Uint16(b), version: binary.BigEndian.Uint16(b[2:]), fields: fields{rest: b[4:]}}
	cmd := commandOf(r.key, r.version)
	switch {
	case c.state == closing:
		return c.handleAfterClose(r)
	case cmd == nil:
		c.refuse(codeUnknownFrame, "unknown frame", slog.Int("key", int(r.key)), slog.Int("version", int(r.version)))
		return nil
	case cmd.states&c.state == 0:
		c.refuse(codeUnknownFrame, cmd.name+" is not expected "+c.state.when())
		return nil
	case cmd.traits&correlated != 0:
		r.correlation = r.u32()
	}
	err := cmd.handle(c, r)
	if r.rest = nil; r.short { // the read buffer is not kept alive
		c.refuse(codePrecondition, "malformed "+cmd.name+" frame")
	}
	return err
}

func (s state) when() string {
	switch s {
	case greeting:
		return "before SaslAuthenticate"
	case tuning:
		return "before Tune"
	case opening:
		return "before Open"
	}
	return "on an open connection"
}

// handleAfterClose answers a Close, hangs up on the response to one, and ignores all other frames.
func (c *conn) handleAfterClose(r *request) error {
	switch r.key {
	case keyClose:
		r.correlation = r.u32()
		c.broker.Send(0, c.response(codeOK))
	case keyClose | responseBit:
		return protocol.ErrHangUp
	}
	return nil
}

// response begins the response to the current request.
func (c *conn) response(result code) frame {
	return newFrame(c.request.key | responseBit).u32(c.request.correlation).code(c.server.sent(result))
}

// send sends a frame, unless the connection was closed while a call waited in the broker.
func (c *conn) send(f frame) {
	if c.state < closing {
		c.broker.Send(0, f)
	}
}

// reply answers the current request with the code for err, followed by the fields in rest. It returns
// err if that drops the connection.
func (c *conn) reply(err error, rest frame) error {
	if errors.Is(err, protocol.ErrHangUp) {
		return err
	}
	c.send(append(c.response(c.explain(err)), rest...))
	return nil
}

// explain returns the code for the result of the current request. A response has no text, so the
// reason for a refusal that is not routine goes to the log.
func (c *conn) explain(err error) code {
	if err != nil {
		c.count(err)
	}
	result := codeOf(err)
	if result == codeAccessRefused || result == codePrecondition || result == codeInternal {
		c.broker.Log().Warn("stream request refused", slog.String("command", commands[c.request.key].name), slog.Any("reason", err))
	}
	return result
}

// Error makes a code the error for a refusal that needs no explanation.
func (c code) Error() string { return fmt.Sprintf("response code %#x", uint16(c)) }

func codeOf(err error) code {
	if err == nil {
		return codeOK
	}
	if result, ok := errors.AsType[code](err); ok {
		return result
	}
	e, ok := errors.AsType[*amqp.Error](err)
	switch {
	case errors.Is(err, protocol.ErrExists):
		return codeStreamExists
	case errors.Is(err, protocol.ErrUnavailable):
		return codeUnavailable
	case !ok || e.Code == amqp.CodeInternalError:
		return codeInternal
	case (e.Code == amqp.CodeNotFound || e.Code == amqp.CodeAccessRefused) && refusal.IsTemporary(e):
		return codeUnavailable // the only code after which the Java client subscribes again
	case e.Code == amqp.CodeNotFound:
		return codeNoStream
	case e.Code == amqp.CodeAccessRefused:
		return codeAccessRefused
	}
	return codePrecondition
}

func invalid(format string, args ...any) error { return amqp.PreconditionFailed(0, format, args...) }

// checkNames refuses a name that the broker cannot store.
func checkNames(names ...string) error {
	for _, name := range names {
		if !validName(name) {
			return invalid("the name %.40q is not UTF-8 of at most %d bytes", name, amqp.MaxShortString)
		}
	}
	return nil
}

// checkStream reports that a stream with an impossible name does not exist, and checks the other names.
func checkStream(stream string, names ...string) error {
	if !validName(stream) {
		return codeNoStream
	}
	return checkNames(names...)
}

// refuse closes the connection because of a frame from the client.
func (c *conn) refuse(result code, reason string, details ...any) {
	if c.state < closing {
		c.broker.Log().Error("closing connection", append(details, slog.String("reason", reason))...)
		refusal.Report(c.broker, result.refusal(reason))
		c.closeWith(result, reason)
	}
}

func (c *conn) closeWith(result code, reason string) {
	c.close(newFrame(keyClose).u32(1).code(c.server.sent(result)).str(reason), closeWait)
}

// close ends the connection in the broker, and with it all publishers and subscriptions.
func (c *conn) close(last protocol.Method, linger time.Duration) {
	if c.state >= closing {
		return
	}
	c.state = closing
	c.broker.Close(last, linger)
	c.mu.Lock()
	c.publishers, c.subscriptions = nil, nil
	c.mu.Unlock()
}

func (c *conn) closeByClient(r *request) error {
	if !r.short {
		c.close(c.response(codeOK), closeWait)
		c.broker.Log().Info("connection closed by client")
	}
	return nil
}

// Close implements [protocol.Codec]. A client that should return only sees its socket close, as with
// RabbitMQ, because the Java client takes a Close frame as final.
func (c *conn) Close(e *amqp.Error) {
	refusal.Report(c.broker, refusal.Of(e))
	if refusal.IsTemporary(e) {
		c.close(nil, dropWait)
	} else {
		c.closeWith(codeOf(e), e.Text)
	}
}

// CloseChannel implements [protocol.Codec].
func (c *conn) CloseChannel(_ uint16, e *amqp.Error) { c.Close(e) }

// start runs a request that starts a publisher or a subscription, and answers it.
func (c *conn) start(f func() error) error {
	c.starting = true
	err := c.reply(f(), nil)
	deferred := c.deferred
	c.starting, c.deferred = false, nil
	for _, notify := range deferred {
		notify()
	}
	return err
}

// Unavailable implements [protocol.StreamCodec].
func (c *conn) Unavailable(stream string) {
	if c.starting {
		c.deferred = append(c.deferred, func() { c.Unavailable(stream) })
		return
	}
	used := false
	for _, p := range c.publishers {
		if p.stream == stream {
			used = true
			c.endPublisher(p)
		}
	}
	for _, s := range c.subscriptions {
		if s.stream == stream {
			used = true
			c.endSubscription(s)
		}
	}
	if used {
		refusal.Report(c.broker, refusal.Refusal{Reason: refusal.QueueGone, Kind: "stream", Object: stream, Text: errorNames[codeUnavailable]})
		c.send(newFrame(keyMetadataUpdate).code(c.server.sent(codeUnavailable)).str(stream))
	}
}

// AppendMethod implements [protocol.Encoder]. The broker's own methods are those of AMQP, and have no
// counterpart.
func (*conn) AppendMethod(b []byte, channel uint16, m protocol.Method) []byte {
	switch m.(type) {
	case frame, frames:
		return m.Append(b, channel)
	}
	return b
}

// AppendHeartbeat implements [protocol.Encoder].
func (*conn) AppendHeartbeat(b []byte) []byte { return appendHead(b, keyHeartbeat, 1, 0) }

// AppendDelivery implements [protocol.Encoder]. Messages leave in chunks instead.
func (*conn) AppendDelivery(b []byte, _ uint16, _ *protocol.Delivery) []byte { return b }

// AppendReturn implements [protocol.Encoder]. No publish is mandatory.
func (*conn) AppendReturn(b []byte, _ uint16, _ protocol.Return) []byte { return b }

// Unsent implements [protocol.Encoder]. Nothing is requeued.
func (*conn) Unsent([][]byte) map[uint16]uint64 { return nil }
