package cluster

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"time"
)

// Before a connection carries anything, each side proves that it knows the secret:
//
//	dials                                     takes
//	hello: magic, flags, nonce, proof  ──►    nothing is answered if the proof is wrong
//	[          TLS, if the flags say so          ]
//	                                   ◄──    nonce, who I am, proof
//	who I am, what I want, proof       ──►
//	                                   ◄──    nothing, or why not; proof
//
// A proof is the HMAC-SHA256, under a key derived from the secret, of all bytes that went both
// ways so far. Under TLS they begin with keying material that only the two ends have (RFC 9266),
// so that a man in the middle fails even where no authority vouches for certificates. The
// secret itself is never sent, and a recorded handshake cannot be completed again: each side has a nonce.
const (
	helloMagic = "amqpd/c"
	helloSize  = len(helloMagic) + 1 + nonceSize + sha256.Size
	nonceSize  = 24
	// maxIntroduction is how many bytes a side says of itself.
	maxIntroduction = 2048
	// handshakeTime is how long a handshake may take.
	handshakeTime = 5 * time.Second
)

// flagTLS: the connection is encrypted from the hello on.
const flagTLS = 1

var (
	// errStranger: who dialled does not know the secret, or does not speak this protocol.
	errStranger = errors.New("does not know the cluster's secret")
	// errImpostor: who was dialled does not.
	errImpostor = errors.New("who answers does not know the cluster's secret")
)

// introduction is what a side says of itself.
type introduction struct {
	Cluster string `json:",omitempty"` // "" before the node has one
	ID      string
	Process uint64
	Address string `json:",omitempty"` // where its gossip can be reached
	Service string `json:",omitempty"` // what who dials wants
	To      string `json:",omitempty"` // the node that it wants it of, if it matters
	// Protocol is 0 or onePort. The handshake fills it in.
	Protocol int `json:",omitempty"`

	// What the receiving side has found out:
	label     string // of the secret that was proved
	encrypted bool
}

// onePort is the Protocol of nodes that offer all services on the port of Config.Listen, and that connect again
// with TLS when they are told to. Earlier releases offer only gossip there, and the rest on the next port.
const onePort = 1

// proven is a connection with its transcript.
type proven struct {
	net.Conn
	key  []byte
	seen []byte // bytes that went both ways, and keying material
}

// proof returns the proof of what was seen so far.
func (p *proven) proof() []byte {
	mac := hmac.New(sha256.New, p.key)
	mac.Write(p.seen)
	return mac.Sum(nil)
}

// say sends bytes with their length and a proof.
func (p *proven) say(text []byte) error {
	b := append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...)
	p.seen = append(p.seen, b...)
	proof := p.proof()
	p.seen = append(p.seen, proof...)
	_, err := p.Write(append(b, proof...))
	return err
}

// hear returns what the other side said, if its proof holds.
func (p *proven) hear() ([]byte, error) {
	var length [2]byte
	if _, err := io.ReadFull(p, length[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint16(length[:]))
	if n > maxIntroduction {
		return nil, errImpostor
	}
	b := make([]byte, n+sha256.Size)
	if _, err := io.ReadFull(p, b); err != nil {
		return nil, err
	}
	p.seen = append(append(p.seen, length[:]...), b[:n]...)
	proof := p.proof()
	p.seen = append(p.seen, proof...)
	if !hmac.Equal(proof, b[n:]) {
		return nil, errImpostor
	}
	return b[:n], nil
}

// bind puts keying material of TLS at the beginning of what was seen.
func (p *proven) bind(conn *tls.Conn, hello []byte) error {
	if err := conn.Handshake(); err != nil {
		return err
	}
	state := conn.ConnectionState()
	material, err := state.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, 32)
	p.Conn, p.seen = conn, append(material, hello...)
	return err
}

// greet opens a connection that was dialled. It returns who answered, and the connection to use
// from now on.
func (k *keys) greet(conn net.Conn, encrypt bool, self introduction) (peer introduction, out net.Conn, err error) {
	conn.SetDeadline(time.Now().Add(handshakeTime))
	self.Protocol = onePort
	hello := append([]byte(helloMagic), 0)
	if encrypt {
		hello[len(helloMagic)] |= flagTLS
	}
	nonce := make([]byte, nonceSize)
	rand.Read(nonce)
	p := &proven{Conn: conn, key: k.proof, seen: append(hello, nonce...)}
	p.seen = append(p.seen, p.proof()...)
	if _, err := conn.Write(p.seen); err != nil {
		return peer, nil, err
	}
	if encrypt {
		if err := p.bind(tls.Client(conn, k.tls), p.seen); err != nil {
			return peer, nil, err
		}
	}
	theirs, err := p.hear()
	if err != nil {
		return peer, nil, err
	}
	if len(theirs) < nonceSize || json.Unmarshal(theirs[nonceSize:], &peer) != nil {
		return peer, nil, errImpostor
	}
	mine, err := json.Marshal(self)
	if err != nil {
		return peer, nil, err
	}
	if err := p.say(mine); err != nil {
		return peer, nil, err
	}
	refusal, err := p.hear()
	if err != nil {
		return peer, nil, err
	}
	if len(refusal) > 0 {
		return peer, nil, &refusedError{string(refusal)}
	}
	return peer, p.Conn, conn.SetDeadline(time.Time{})
}

// refusedError is why a node that knows the secret does not serve a connection.
type refusedError struct{ reason string }

func (e *refusedError) Error() string { return "refused: " + e.reason }

// refusalOf returns the reason of a refusedError, "" for anything else.
func refusalOf(err error) string {
	if refusal := (*refusedError)(nil); errors.As(err, &refusal) {
		return refusal.reason
	}
	return ""
}

// receive opens a connection that was taken. allow tells why the peer may not have the
// service that it wants, "" if it may. A stranger gets no answer.
func (r *Keyring) receive(conn net.Conn, self introduction, allow func(peer introduction) string) (peer introduction, out net.Conn, err error) {
	conn.SetDeadline(time.Now().Add(handshakeTime))
	var hello [helloSize]byte
	if n, err := io.ReadFull(conn, hello[:]); err != nil {
		if n > 0 && !strings.HasPrefix(helloMagic, string(hello[:min(n, len(helloMagic))])) {
			err = errStranger
		}
		return peer, nil, err // who says nothing may only have looked whether the port is open
	}
	all := r.all()
	i := slices.IndexFunc(all, func(k *keys) bool {
		p := proven{key: k.proof, seen: hello[:helloSize-sha256.Size]}
		return hmac.Equal(p.proof(), hello[helloSize-sha256.Size:])
	})
	if string(hello[:len(helloMagic)]) != helloMagic || i < 0 {
		return peer, nil, errStranger
	}
	p := &proven{Conn: conn, key: all[i].proof, seen: hello[:]}
	peer.label, peer.encrypted = all[i].label, hello[len(helloMagic)]&flagTLS != 0
	if peer.encrypted {
		if err := p.bind(tls.Server(conn, all[i].tls), p.seen); err != nil {
			return peer, nil, err
		}
	}
	self.Protocol = onePort
	nonce := make([]byte, nonceSize)
	rand.Read(nonce)
	mine, err := json.Marshal(self)
	if err != nil {
		return peer, nil, err
	}
	if err := p.say(append(nonce, mine...)); err != nil {
		return peer, nil, err
	}
	theirs, err := p.hear()
	if err != nil {
		return peer, nil, err
	}
	if err := json.Unmarshal(theirs, &peer); err != nil {
		return peer, nil, err
	}
	refusal := allow(peer)
	if err := p.say([]byte(refusal)); err != nil {
		return peer, nil, err
	}
	if refusal != "" {
		return peer, nil, &refusedError{refusal}
	}
	return peer, p.Conn, conn.SetDeadline(time.Time{})
}
