package cluster

import (
	"bufio"
	"context"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// serviceAppend carries a leader's entries and commit notices to one member, in order. A notice therefore never
// overtakes its entry, and needs no response. The Raft library's transport answers every request and decodes by
// reflection, which makes a commit cost about a sixth more CPU time.
//
// The library's transport is used whenever this connection is not open and free, so no request waits for it, and
// releases without the service need no special case. Heartbeats always go there, because they must not wait for a disk.
const serviceAppend = "append"

const (
	// appendRedial is the longest pause between two attempts to open a member's connection. The first pauses are short,
	// because a member that has just started may not be reachable yet.
	appendRedial = 10 * time.Second
	// appendIdle is how long a connection stays open without a request, at least. A leader sends one every few seconds.
	appendIdle = 30 * time.Second
)

// appendConns has this node's connections to the append service of other members.
type appendConns struct {
	ctx  context.Context // ends when the transport is closed
	dial func(ctx context.Context, id, service string) (net.Conn, error)

	mu      sync.Mutex
	open    map[raft.ServerID]*appendConn
	dialled map[raft.ServerID]redial
}

// redial is a member's last attempt to connect.
type redial struct {
	began time.Time
	pause time.Duration // until the next may begin
}

// appendConn is the leader's end of a connection.
type appendConn struct {
	conn net.Conn
	in   *bufio.Reader
	busy bool // guarded by appendConns.mu: a request waits for its response
	used bool // likewise: a request has begun since closeIfIdle last ran

	writing slowLock
	// Guarded by writing: the term of the last request, and the index up to which its entries reach.
	term, index uint64
}

// take reserves a member's connection for one request. It returns nil if that is busy or not open. A missing one is
// opened in the background.
func (a *appendConns) take(id raft.ServerID) *appendConn {
	a.mu.Lock()
	defer a.mu.Unlock()
	c, last := a.open[id], a.dialled[id]
	if c == nil && time.Since(last.began) >= last.pause {
		a.dialled[id] = redial{time.Now(), min(max(2*last.pause, firstRetry), appendRedial)}
		go a.connect(id)
	}
	if c == nil || c.busy {
		return nil
	}
	c.busy, c.used = true, true
	return c
}

// connect opens a member's connection. A failure only leaves the requests to the library.
func (a *appendConns) connect(id raft.ServerID) {
	ctx, cancel := context.WithTimeout(a.ctx, dialTimeout)
	defer cancel()
	conn, err := a.dial(ctx, string(id), serviceAppend)
	if err != nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.open[id] != nil {
		conn.Close()
		return
	}
	c := &appendConn{conn: conn, in: bufio.NewReader(conn), writing: make(slowLock, 1)}
	a.open[id] = c
	time.AfterFunc(appendIdle, func() { a.closeIfIdle(id, c) })
}

// closeIfIdle ends the connection to a member that was removed, or that this node no longer leads.
func (a *appendConns) closeIfIdle(id raft.ServerID, c *appendConn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.open[id] != c:
	case c.used || c.busy:
		c.used = false
		delete(a.dialled, id)
		time.AfterFunc(appendIdle, func() { a.closeIfIdle(id, c) })
	default:
		c.conn.Close()
		delete(a.open, id)
		delete(a.dialled, id)
	}
}

// release ends a reservation. After an error it closes the connection, whose response may still come.
func (a *appendConns) release(id raft.ServerID, c *appendConn, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c.busy = false
	if err != nil {
		c.conn.Close()
		delete(a.open, id)
	}
}

// notify sends a commit notice behind the entry that it names. It returns false if that entry has not gone through the
// member's connection.
func (a *appendConns) notify(id raft.ServerID, notice *raft.AppendEntriesRequest) bool {
	a.mu.Lock()
	c := a.open[id]
	a.mu.Unlock()
	if c == nil {
		return false
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.term != notice.Term || c.index < notice.PrevLogEntry {
		return false
	}
	err := c.write(encodeAppend(notice, appendNotice))
	return err == nil
}

// request sends a request and reads its response.
func (c *appendConn) request(request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	frame := encodeAppend(request, appendRequest)
	c.conn.SetReadDeadline(time.Now().Add(raftTimeout))
	c.writing.Lock()
	c.term, c.index = request.Term, request.PrevLogEntry+uint64(len(request.Entries))
	err := c.write(frame)
	c.writing.Unlock()
	if err != nil {
		return err
	}
	body, err := readFrame(c.in, maxAppendFrame)
	if err != nil {
		return err
	}
	return decodeAppendResponse(body, response)
}

// write sends a frame. A failure may leave a part of it, and so closes the connection. The caller holds writing.
func (c *appendConn) write(frame []byte) error {
	c.conn.SetWriteDeadline(time.Now().Add(raftTimeout))
	_, err := c.conn.Write(frame)
	if err != nil {
		c.conn.Close()
	}
	return err
}

// serveAppends passes a leader's requests and notices to Raft, until the connection fails or ctx ends.
func (t *raftTransport) serveAppends(ctx context.Context, conn net.Conn) {
	in := bufio.NewReader(conn)
	for ctx.Err() == nil {
		body, err := readFrame(in, maxAppendFrame)
		if err != nil {
			return
		}
		request, kind, err := decodeAppend(body)
		if err != nil {
			return
		}
		responses := make(chan raft.RPCResponse, 1)
		t.pass(ctx, raft.RPC{Command: request, RespChan: responses})
		if kind == appendNotice {
			continue
		}
		err = respondToAppend(ctx, conn, responses)
		if err != nil {
			return
		}
	}
}

// respondToAppend waits for Raft's response and sends it.
func respondToAppend(ctx context.Context, conn net.Conn, responses <-chan raft.RPCResponse) error {
	select {
	case response := <-responses:
		_, err := conn.Write(encodeAppendResponse(response))
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
