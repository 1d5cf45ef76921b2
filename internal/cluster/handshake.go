package cluster

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"amqpd/internal/plumbing/socket"
)

// Before a connection carries any data, each side proves that it knows the secret:
//
//	client                                    server
//	hello: magic, flags, nonce, proof  ──►    no answer if the proof is wrong
//	[          TLS, if the flags ask for it      ]
//	                                   ◄──    nonce, introduction, proof
//	introduction with service, proof   ──►
//	                                   ◄──    refusal or nothing, proof
//
// A proof is the HMAC-SHA256 of the transcript so far, under a key derived from the secret. With TLS,
// the transcript starts with keying material that only the two endpoints have (RFC 9266), so a man in
// the middle fails even without a CA. The secret is never sent, and the nonces on both sides prevent
// the replay of a recorded handshake.
const (
	helloMagic = "amqpd/c"
	helloSize  = len(helloMagic) + 1 + nonceSize + sha256.Size
	nonceSize  = 24
	// maxIntroduction is the maximum size of a handshake message in bytes.
	maxIntroduction = 2048
	// handshakeTimeout limits the duration of a handshake.
	handshakeTimeout = 5 * time.Second
)

// flagTLS means that TLS starts after the hello.
const flagTLS = 1

var (
	// errUnauthenticated means that the client does not know the secret or speaks another protocol.
	errUnauthenticated = errors.New("does not know the cluster's secret")
	// errImpostor means that the server does not know the secret.
	errImpostor = errors.New("the remote node does not know the cluster's secret")
)

// introduction identifies one side of a connection.
type introduction struct {
	Cluster string `json:",omitempty"` // "" until the node has a cluster
	ID      string
	Process uint64
	Address string `json:",omitempty"` // advertised gossip address
	Service string `json:",omitempty"` // the service that the client requests
	To      string `json:",omitempty"` // the node ID that the client requires, if any
	Release string `json:",omitempty"` // Config.Version; release 0.9.0 sends none, and ignores it
	// Protocol is 0 or onePort. The handshake fills it in.
	Protocol int `json:",omitempty"`

	// The receiving side fills in these fields.
	label     string // label of the secret that the peer proved
	encrypted bool
}

// onePort is the Protocol of nodes that offer all services on the Config.Listen port and reconnect
// with TLS when asked to. Release 0.9.0 reads it. A peer with a lower one is refused at once.
const onePort = 1

// handshakeConn is a connection and the transcript of its handshake.
type handshakeConn struct {
	net.Conn
	key        []byte
	transcript []byte // keying material and the bytes sent in both directions
}

// proof returns the HMAC of the transcript so far.
func (p *handshakeConn) proof() []byte {
	mac := hmac.New(sha256.New, p.key)
	mac.Write(p.transcript)
	return mac.Sum(nil)
}

// send sends a length-prefixed message followed by a proof.
func (p *handshakeConn) send(text []byte) error {
	b := append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...)
	p.transcript = append(p.transcript, b...)
	proof := p.proof()
	p.transcript = append(p.transcript, proof...)
	_, err := p.Write(append(b, proof...))
	return err
}

// receive reads a message and verifies its proof.
func (p *handshakeConn) receive() ([]byte, error) {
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
	p.transcript = append(append(p.transcript, length[:]...), b[:n]...)
	proof := p.proof()
	p.transcript = append(p.transcript, proof...)
	if !hmac.Equal(proof, b[n:]) {
		return nil, errImpostor
	}
	return b[:n], nil
}

// bind switches to TLS and starts the transcript with its keying material.
func (p *handshakeConn) bind(conn socket.Encrypted, hello []byte) error {
	if err := conn.Handshake(); err != nil {
		return err
	}
	state := conn.ConnectionState()
	material, err := state.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, 32)
	p.Conn, p.transcript = conn, append(material, hello...)
	return err
}

// greet performs the client side of the handshake. It returns the peer's introduction and the
// connection to use from then on.
func (k *keys) greet(conn net.Conn, encrypt bool, self introduction) (peer introduction, out net.Conn, err error) {
	conn.SetDeadline(time.Now().Add(handshakeTimeout))
	self.Protocol = onePort
	hello := append([]byte(helloMagic), 0)
	if encrypt {
		hello[len(helloMagic)] |= flagTLS
	}
	nonce := make([]byte, nonceSize)
	rand.Read(nonce)
	p := &handshakeConn{Conn: conn, key: k.proof, transcript: append(hello, nonce...)}
	p.transcript = append(p.transcript, p.proof()...)
	if _, err := conn.Write(p.transcript); err != nil {
		return peer, nil, err
	}
	if encrypt {
		if err := p.bind(socket.Client(conn, k.tls), p.transcript); err != nil {
			return peer, nil, err
		}
	}
	theirs, err := p.receive()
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
	if err := p.send(mine); err != nil {
		return peer, nil, err
	}
	refusal, err := p.receive()
	if err != nil {
		return peer, nil, err
	}
	if len(refusal) > 0 {
		return peer, nil, &refusedError{string(refusal)}
	}
	return peer, p.Conn, conn.SetDeadline(time.Time{})
}

// refusedError is a refusal of service by an authenticated node.
type refusedError struct{ reason string }

func (e *refusedError) Error() string { return "refused: " + e.reason }

// refusalOf returns the reason in a refusedError, or "" for any other error.
func refusalOf(err error) string {
	if refusal := (*refusedError)(nil); errors.As(err, &refusal) {
		return refusal.reason
	}
	return ""
}

// receive performs the server side of the handshake. allow returns the reason to refuse the requested
// service, or "" to allow it. An unauthenticated client gets no answer.
func (r *Keyring) receive(conn net.Conn, self introduction, allow func(peer introduction) string) (peer introduction, out net.Conn, err error) {
	conn.SetDeadline(time.Now().Add(handshakeTimeout))
	var hello [helloSize]byte
	if n, err := io.ReadFull(conn, hello[:]); err != nil {
		if n > 0 && !strings.HasPrefix(helloMagic, string(hello[:min(n, len(helloMagic))])) {
			err = errUnauthenticated
		}
		return peer, nil, err // a client that sends nothing may be a port check
	}
	all := r.all()
	i := slices.IndexFunc(all, func(k *keys) bool {
		p := handshakeConn{key: k.proof, transcript: hello[:helloSize-sha256.Size]}
		return hmac.Equal(p.proof(), hello[helloSize-sha256.Size:])
	})
	if string(hello[:len(helloMagic)]) != helloMagic || i < 0 {
		return peer, nil, errUnauthenticated
	}
	p := &handshakeConn{Conn: conn, key: all[i].proof, transcript: hello[:]}
	peer.label, peer.encrypted = all[i].label, hello[len(helloMagic)]&flagTLS != 0
	if peer.encrypted {
		if err := p.bind(socket.Server(conn, all[i].tls), p.transcript); err != nil {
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
	if err := p.send(append(nonce, mine...)); err != nil {
		return peer, nil, err
	}
	theirs, err := p.receive()
	if err != nil {
		return peer, nil, err
	}
	if err := json.Unmarshal(theirs, &peer); err != nil {
		return peer, nil, err
	}
	refusal := allow(peer)
	if err := p.send([]byte(refusal)); err != nil {
		return peer, nil, err
	}
	if refusal != "" {
		return peer, nil, &refusedError{refusal}
	}
	return peer, p.Conn, conn.SetDeadline(time.Time{})
}
