package client10

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
)

const (
	// FrameMax is the size in bytes of the largest frame in either direction.
	FrameMax = 128 << 10
	// window is the session's window in frames. Only credit holds the broker back.
	window = math.MaxInt32
)

// Options say how to open a connection.
type Options struct {
	// Mechanisms are PLAIN, ANONYMOUS or EXTERNAL. The first that the broker offers is used; nil means PLAIN in any case.
	Mechanisms      []string
	User, Password  string
	Hostname        string
	Name, Container string // an empty container ID becomes the name with a random suffix
	IdleTimeout     time.Duration
}

// Open logs in and begins the session. It reads no further than the broker's answer.
func Open(rw io.ReadWriter, o Options) (*Session, error) {
	s := &Session{byRemoteHandle: map[uint32]*Link{}}
	s.Write = func(b []byte) error {
		_, err := rw.Write(b)
		return err
	}
	s.Wait = func() error {
		f, err := readFrame(rw)
		if err != nil {
			return err
		}
		return s.Handle(f)
	}
	if err := o.logIn(rw); err != nil {
		return nil, err
	}
	open := frame.Open{
		Container: cmp.Or(o.Container, o.Name+" "+rand.Text()[:10]), Hostname: o.Hostname,
		FrameMax: FrameMax, ChannelMax: 1, IdleTimeout: uint32(o.IdleTimeout.Milliseconds()),
		Properties: amqp10.Append(nil, amqp10.Map{amqp10.Symbol("connection_name"), o.Name, amqp10.Symbol("product"), "amqpd"}),
	}
	f, err := greet(rw, open.Append([]byte(frame.HeaderAMQP), 0), frame.KindOpen)
	if err != nil {
		return nil, err
	}
	if s.Peer.Read(f) != nil || s.Peer.FrameMax < frame.MinSize {
		return nil, errors.New("the broker sent a malformed open")
	}
	begin := frame.Begin{IncomingWindow: window, OutgoingWindow: window, HandleMax: math.MaxUint16}
	if f, err = call(rw, begin.Append(nil, 0), frame.KindBegin); err != nil {
		return nil, err
	}
	err = begin.Read(f)
	s.nextIncoming, s.window = begin.NextOutgoingID, begin.IncomingWindow
	return s, err
}

func (o *Options) logIn(rw io.ReadWriter) error {
	f, err := greet(rw, []byte(frame.HeaderSASL), frame.KindMechanisms)
	if err != nil {
		return err
	}
	offered, mechanism, response := f.Symbols(), "PLAIN", ""
	if i := slices.IndexFunc(o.Mechanisms, func(name string) bool { return slices.Contains(offered, name) }); i >= 0 {
		mechanism = o.Mechanisms[i]
	} else if o.Mechanisms != nil {
		return fmt.Errorf("the broker offers the login mechanisms %v, and none of %v", offered, o.Mechanisms)
	}
	if mechanism == "PLAIN" {
		response = "\x00" + o.User + "\x00" + o.Password
	}
	f, err = call(rw, frame.Append(nil, 0, frame.KindInit, amqp10.Symbol(mechanism), []byte(response)), frame.KindOutcome)
	if err == nil && (f.Uint() != 0 || f.Err() != nil) {
		return fmt.Errorf("the broker refused the login with the mechanism %s", mechanism)
	}
	return err
}

// greet is call for a request that begins with a protocol header, which the broker must repeat.
func greet(rw io.ReadWriter, request []byte, answer frame.Kind) (*frame.Fields, error) {
	if _, err := rw.Write(request); err != nil {
		return nil, err
	}
	header := make([]byte, frame.HeaderSize)
	if _, err := io.ReadFull(rw, header); err != nil {
		return nil, fmt.Errorf("no answer to the header of AMQP 1.0: %w", err)
	}
	if !slices.Equal(header, request[:frame.HeaderSize]) {
		return nil, errors.New("the peer does not speak AMQP 1.0 with SASL; check the port, and amqp:// against amqps://")
	}
	return expect(rw, answer)
}

func call(rw io.ReadWriter, request []byte, answer frame.Kind) (*frame.Fields, error) {
	if _, err := rw.Write(request); err != nil {
		return nil, err
	}
	return expect(rw, answer)
}

func expect(r io.Reader, kind frame.Kind) (*frame.Fields, error) {
	for {
		switch f, err := readFrame(r); {
		case err != nil:
			return nil, err
		case f.Kind == kind:
			return &f.Fields, nil
		case f.Kind != frame.None:
			return nil, unexpected(f)
		}
	}
}

// unexpected returns the error for a frame that ends the connection.
func unexpected(f *frame.Frame) error {
	if f.Kind != frame.KindClose && f.Kind != frame.KindEnd {
		return fmt.Errorf("the broker sent the unexpected frame %#x", byte(f.Kind))
	}
	if cause := f.Cause(); cause != nil {
		return cause
	}
	return io.EOF
}

func readFrame(r io.Reader) (*frame.Frame, error) {
	var f frame.Frame
	for b := []byte{}; ; {
		have := len(b)
		size, err := f.Parse(b, FrameMax)
		if err != nil || size == have {
			return &f, err
		}
		b = append(b, make([]byte, size-have)...)
		if _, err := io.ReadFull(r, b[have:]); err != nil {
			return nil, err
		}
	}
}
