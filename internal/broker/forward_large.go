package broker

import (
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/cluster"
	"amqpd/internal/plumbing/block"
	"amqpd/internal/policy"
	"amqpd/mirror/transport"
)

// A large message would hold up all clients on a forwarder's connection. So its publisher first uploads
// it on a connection of its own, and the forwarder sends only a token in its place:
//
//	publisher ═══ token u64, size u64, message ═══► serveUpload ─► uploads
//	          ◄══ one byte
//	forwarder ═══ forwardwire.Uploaded, token ════► receiver.message ◄─┘
//
// The publisher waits for the upload, so its messages keep their order. After any failure the message
// travels in the forwarder's buffer like any other.

// serviceUpload is the service that receives large messages ahead of a forwarder.
const serviceUpload = "upload"

const (
	// uploadStep is the number of bytes that an upload must advance within uploadTimeout.
	uploadStep    = 256 << 10
	uploadTimeout = 2 * time.Second
	// uploadKept is how long a node keeps an upload whose token does not arrive.
	uploadKept = 10 * time.Second
	// maxForwarded is the size limit of a forwarded message with its headers and queues.
	maxForwarded = policy.MaxMessage + 1<<20
)

// upload is a message that another node has received ahead of its token.
type upload struct {
	to      *forwarder
	msg     int32 // index in its batch
	token   uint64
	payload []byte        // envelope, content header and body
	block   *block.Block  // holds payload, or nil; the upload has a reference once it has a number
	number  uint64        // in the forwarder
	done    chan struct{} // closed when the forwarder no longer keeps payload aside
}

// uploadLarge uploads the large messages of clients that the batch is about to forward.
func (t *batch) uploadLarge() {
	if t.bytes < transport.LargeMessage || t.b.node.Single() {
		return
	}
	var payload []byte
	var from *block.Block
	var tried []*forwarder
	last := int32(-1)
	for _, l := range t.remote[t.forwarded:] {
		m := &t.msgs[l.msg]
		if l.by == nil || m.ch == nil || len(m.body) < transport.LargeMessage {
			continue
		}
		if l.msg != last {
			last, tried = l.msg, nil
			payload, from = t.joined(m)
		}
		if slices.Contains(tried, l.by) {
			continue
		}
		tried = append(tried, l.by)
		u := &upload{to: l.by, msg: l.msg, token: rand.Uint64(), payload: payload, block: from, done: make(chan struct{})}
		if l.by.upload(u) == nil {
			t.uploads = append(t.uploads, u)
		}
	}
}

// joined returns m's parts as one slice, and the block that holds it, if any.
func (t *batch) joined(m *batchMessage) ([]byte, *block.Block) {
	from := t.blockOf(m.body)
	if payload := from.Claim(0, m.env, m.forQueue(), m.body); payload != nil {
		from.Release() // the batch has a reference
		return payload, from
	}
	return slices.Concat(m.env, m.forQueue(), m.body), nil
}

// upload sends a message to the forwarder's node. Uploads take turns, so that the node buffers one at a
// time.
func (f *forwarder) upload(u *upload) error {
	f.uploading.Lock()
	defer f.uploading.Unlock()
	f.mu.Lock()
	down := f.unreachable() || f.fenced() || f.node == f.b.node.ID()
	f.mu.Unlock()
	if down {
		return errNodeDown
	}
	ctx, cancel := context.WithTimeout(f.b.node.Context(), uploadTimeout)
	defer cancel()
	conn, err := f.b.node.Dial(ctx, f.node, serviceUpload)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(f.b.node.Context(), func() { _ = conn.Close() })()
	head := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, u.token), uint64(len(u.payload)))
	for _, step := range slices.AppendSeq([][]byte{head}, slices.Chunk(u.payload, uploadStep)) {
		_ = conn.SetDeadline(time.Now().Add(uploadTimeout))
		if _, err := conn.Write(step); err != nil {
			return err
		}
	}
	_ = conn.SetDeadline(time.Now().Add(2 * uploadTimeout)) // the sockets' buffers have yet to drain
	_, err = io.ReadFull(conn, head[:1])
	return err
}

// claimUpload returns the upload of m to f's node, if there is one, and keeps it aside as message f.last.
// The publisher waits if too much is kept. REQUIRES mu.
func (f *forwarder) claimUpload(t *batch, m *batchMessage) *upload {
	for _, u := range t.uploads {
		if u.to != f || &t.msgs[u.msg] != m || u.number != 0 {
			continue
		}
		u.number, f.aside = f.last, append(f.aside, u)
		if u.block != nil {
			u.block.Retain(1)
		}
		bytes := 0
		for _, kept := range f.aside {
			bytes += len(kept.payload)
		}
		if bytes >= forwardLimit() && !f.ended {
			t.congested = u.done
		}
		return u
	}
	return nil
}

// releaseUploads drops the uploads up to the given message number. REQUIRES mu.
func (f *forwarder) releaseUploads(upTo uint64) {
	n := 0
	for ; n < len(f.aside) && f.aside[n].number <= upTo; n++ {
		close(f.aside[n].done)
		f.aside[n].block.Release()
	}
	f.aside = slices.Delete(f.aside, 0, n)
}

// whole returns the two parts of a buffered message with its upload, if any, in place of the token.
// REQUIRES mu.
func (f *forwarder) whole(number uint64, one []byte) (head, rest []byte) {
	if one[4+8]&forwardwire.Uploaded == 0 {
		return one, nil
	}
	rest = f.aside[slices.IndexFunc(f.aside, func(u *upload) bool { return u.number == number })].payload
	head = slices.Clone(one[:len(one)-8])
	binary.BigEndian.PutUint32(head, uint32(len(head)-4+len(rest)))
	head[4+8] &^= forwardwire.Uploaded
	return head, rest
}

// inlineUploads replaces the tokens in the buffer with their messages, because an upload serves only one
// attempt. REQUIRES mu, with no write in progress.
func (f *forwarder) inlineUploads() {
	if len(f.aside) == 0 {
		return
	}
	chunks := f.chunks
	f.chunks, f.bytes, f.chunk, f.offset = nil, 0, 0, 0
	for _, c := range chunks {
		for number, one := range forwardwire.Messages(c.bytes) {
			if number > f.acked {
				head, rest := f.whole(number, one)
				f.appendEncoded(number, head, rest)
			}
		}
	}
	f.releaseUploads(f.last)
}

// uploads holds the messages that wait for their tokens.
type uploads struct{ waiting sync.Map }

// uploadKey identifies an upload.
type uploadKey struct {
	from  cluster.Peer
	token uint64
}

// arrivedUpload is a value of uploads.waiting.
type arrivedUpload struct {
	payload []byte
	block   *block.Block // holds payload
	expiry  *time.Timer
}

// take removes and returns the message for a token, or nil.
func (s *uploads) take(from cluster.Peer, token []byte) *arrivedUpload {
	if len(token) != 8 {
		return nil
	}
	v, ok := s.waiting.LoadAndDelete(uploadKey{from, binary.BigEndian.Uint64(token)})
	if !ok {
		return nil
	}
	v.(*arrivedUpload).expiry.Stop()
	return v.(*arrivedUpload)
}

// serveUpload receives one message, and keeps it until its token arrives.
func (b *Broker) serveUpload(from cluster.Peer, conn net.Conn) {
	read := func(p []byte) bool {
		_ = conn.SetDeadline(time.Now().Add(uploadKept))
		_, err := io.ReadFull(conn, p)
		return err == nil
	}
	var head [16]byte
	if !read(head[:]) || binary.BigEndian.Uint64(head[8:]) > maxForwarded {
		return
	}
	u, size := &arrivedUpload{}, int(binary.BigEndian.Uint64(head[8:]))
	u.block, u.payload = block.ForBody(size)
	u.payload = u.payload[:size]
	for step := range slices.Chunk(u.payload, uploadStep) {
		if !read(step) {
			return
		}
	}
	key := uploadKey{from, binary.BigEndian.Uint64(head[:])}
	u.expiry = time.AfterFunc(uploadKept, func() { b.peers.uploads.waiting.Delete(key) })
	b.peers.uploads.waiting.Store(key, u)
	_, _ = conn.Write(head[:1])
}
