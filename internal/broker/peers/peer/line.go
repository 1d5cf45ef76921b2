package peer

import (
	"context"
	"encoding/gob"
	"maps"
	"net"
	"sync"
)

// line is a stream that carries one request at a time. Its first is by far the most expensive, because gob then sends and
// compiles the types.
type line struct {
	net.Conn
	out *gob.Encoder
	in  *gob.Decoder
}

func newLine(conn net.Conn) *line { return &line{conn, gob.NewEncoder(conn), gob.NewDecoder(conn)} }

func (n *Node) openLine(ctx context.Context, to sharedKey) (*line, error) {
	conn, err := n.DialShared(ctx, to.node, to.service)
	if err != nil {
		return nil, err
	}
	return newLine(conn), nil
}

// exchange sends a request and reads its reply. It closes the line if ctx ends first.
func (l *line) exchange(ctx context.Context, question, answer any) error {
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	err := l.out.Encode(question)
	if err == nil {
		err = l.in.Decode(answer)
	}
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// maxIdleLines is the number of lines that are kept for one service of one node. Each holds a goroutine there.
const maxIdleLines = 16

// idleLines holds lines between requests. They are streams of shared connections, and end with those.
type idleLines struct {
	mu sync.Mutex
	to map[sharedKey][]*line // guarded by mu
}

func (s *idleLines) take(key sharedKey) (l *line, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.to[key]
	last := len(list) - 1
	if last < 0 {
		return nil, false
	}
	l = list[last]
	list[last], s.to[key] = nil, list[:last]
	return l, true
}

// keep returns false if there is no room for l.
func (s *idleLines) keep(key sharedKey, l *line) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.to[key]) == maxIdleLines {
		return false
	}
	if s.to == nil {
		s.to = map[sharedKey][]*line{}
	}
	s.to[key] = append(s.to[key], l)
	return true
}

// forget drops the lines to a node whose shared connections are about to be closed.
func (s *idleLines) forget(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.to, func(key sharedKey, _ []*line) bool { return key.node == node })
}
