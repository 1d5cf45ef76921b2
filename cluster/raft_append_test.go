package cluster

import (
	"bytes"
	"context"
	"errors"
	"net"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// prompt is more than a proposal takes with its commit notices, and less than the leader's tick, which would repeat them.
const prompt = 40 * time.Millisecond

// appendConnTo returns the leader's open connection to a member, or nil.
func (n *testNode) appendConnTo(member *testNode) *appendConn {
	a := &n.transport.appends
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.open[raft.ServerID(member.config.ID)]
}

// proposePromptly has each node propose a line.
func proposePromptly(t *testing.T, nodes []*testNode, line string) {
	t.Helper()
	for _, n := range nodes {
		took := n.took(t, line)
		if took > prompt {
			t.Errorf("%.20s: a proposal of %s takes %v", line, n.config.Name, took)
		}
	}
}

func TestAppend_NoticeNeedsItsEntry(t *testing.T) {
	gray(t, 3, func(t *testing.T, _ *grayCluster, nodes []*testNode) {
		pass(2 * appendRedial)
		proposePromptly(t, nodes, "line")
		leader, id := nodes[0], raft.ServerID(nodes[1].config.ID)
		term, index := leader.consensus().CurrentTerm(), leader.consensus().LastIndex()
		for _, c := range []struct {
			term, index uint64
			sent        bool
		}{{term, index, true}, {term, index + 1, false}, {term + 1, index, false}} {
			notice := &raft.AppendEntriesRequest{
				RPCHeader: raftHeader(leader.config.ID),
				Term:      c.term, PrevLogEntry: c.index, PrevLogTerm: c.term, LeaderCommitIndex: c.index,
			}
			if leader.transport.appends.notify(id, notice) != c.sent {
				t.Errorf("%+v, with entries up to %d in term %d", c, index, term)
			}
		}
		proposePromptly(t, nodes, "after a notice") // no response to it is taken for that of a request
	})
}

// An earlier release refuses the service.
func TestAppend_LibraryTakesOverUntilTheServiceIsBack(t *testing.T) {
	gray(t, 3, func(t *testing.T, _ *grayCluster, nodes []*testNode) {
		pass(2 * appendRedial)
		leader, member := nodes[0], nodes[1]
		member.streams.mu.Lock()
		serve := member.streams.services[serviceAppend]
		member.streams.mu.Unlock()
		member.streams.handle(serviceAppend, nil)
		leader.appendConnTo(member).conn.Close()
		proposePromptly(t, nodes, "after the connection has ended")
		pass(2 * appendRedial)
		proposePromptly(t, nodes, "without the service")
		if leader.appendConnTo(member) != nil {
			t.Fatal("the closed connection is kept")
		}
		member.streams.handle(serviceAppend, serve)
		pass(2 * appendRedial)
		if leader.appendConnTo(member) == nil {
			t.Error("the connection is not opened again")
		}
		proposePromptly(t, nodes, "with the service")
	})
}

func TestAppend_LargeEntriesKeepTheConnection(t *testing.T) {
	gray(t, 3, func(t *testing.T, _ *grayCluster, nodes []*testNode) {
		pass(2 * appendRedial)
		before := nodes[0].appendConnTo(nodes[1])
		for _, size := range []int{maxAppendBytes - 1000, maxAppendFrame} {
			nodes[0].propose(t, "%s", strings.Repeat("x", size))
			proposePromptly(t, nodes, "after a large entry")
		}
		if before == nil || nodes[0].appendConnTo(nodes[1]) != before {
			t.Error("the connection has ended")
		}
	})
}

func TestAppend_OnlyTheLeaderKeepsConnections(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		pass(2 * appendRedial)
		former, before := nodes[0], nodes[0].appendConnTo(nodes[1])
		pass(2 * appendIdle)
		if before == nil || former.appendConnTo(nodes[1]) != before {
			t.Fatal("an idle leader does not keep its connection")
		}
		err := former.consensus().LeadershipTransfer().Error()
		if err != nil {
			t.Fatal(err)
		}
		pass(2*appendIdle + time.Second)
		if g.leader(nodes...) == former || former.appendConnTo(nodes[1]) != nil {
			t.Error("a former leader keeps its connection")
		}
	})
}

func sampleAppend() *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: raftHeader("a"), Term: 1 << 40, PrevLogEntry: 300, PrevLogTerm: 4, LeaderCommitIndex: 299,
		Leader: []byte{progressTag, 1, 2}, //nolint:staticcheck // see progressTag
		Entries: []*raft.Log{
			{Index: 301, Term: 5, Type: raft.LogConfiguration, Data: []byte("data"), Extensions: []byte("more"), AppendedAt: time.Unix(7, 8)},
			{Index: 302, Term: 6, Type: raft.LogNoop, Data: []byte{}},
		},
	}
}

func TestAppendFormat_Request(t *testing.T) {
	want := sampleAppend()
	body, err := readFrame(bytes.NewReader(encodeAppend(want, appendRequest)), maxAppendFrame)
	if err != nil {
		t.Fatal(err)
	}
	got, kind, err := decodeAppend(body)
	if err != nil || kind != appendRequest || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v of kind %d: %v", got, kind, err)
	}
	body[len(body)-1] ^= 1
	_, _, err = decodeAppend(body)
	if !errors.Is(err, errAppendFrame) {
		t.Errorf("a damaged entry: %v", err)
	}
}

// A field that a new version of the library adds would be dropped silently.
func TestAppendFormat_HasAllFields(t *testing.T) {
	for kind, want := range map[reflect.Type]int{
		reflect.TypeFor[raft.RPCHeader]():             3,
		reflect.TypeFor[raft.AppendEntriesRequest]():  7,
		reflect.TypeFor[raft.AppendEntriesResponse](): 5,
		reflect.TypeFor[raft.Log]():                   6,
	} {
		if kind.NumField() != want {
			t.Errorf("%v has %d fields, and the format knows %d", kind, kind.NumField(), want)
		}
	}
}

func TestAppendFormat_Response(t *testing.T) {
	var got raft.AppendEntriesResponse
	for _, want := range []raft.AppendEntriesResponse{{Term: 3, LastLog: 1 << 50, Success: true}, {Term: 4, NoRetryBackoff: true}} {
		err := decodeAppendResponse(encodeAppendResponse(raft.RPCResponse{Response: &want})[frameHead:], &got)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v: %v", got, want, err)
		}
	}
	err := decodeAppendResponse(encodeAppendResponse(raft.RPCResponse{Error: errOtherBranch})[frameHead:], &got)
	if err == nil || err.Error() != errOtherBranch.Error() {
		t.Errorf("a refusal arrives as %v", err)
	}
}

// FuzzAppend decodes arbitrary frames. What is accepted must survive another round.
func FuzzAppend(f *testing.F) {
	f.Add(encodeAppend(sampleAppend(), appendRequest)[frameHead:])
	f.Add(encodeAppend(&raft.AppendEntriesRequest{}, appendNotice)[frameHead:])
	f.Fuzz(func(t *testing.T, body []byte) {
		_ = decodeAppendResponse(body, new(raft.AppendEntriesResponse))
		first, kind, err := decodeAppend(body)
		if err != nil {
			return
		}
		second, _, err := decodeAppend(encodeAppend(first, kind)[frameHead:])
		if err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%+v became %+v: %v", first, second, err)
		}
	})
}

// A member that has just started may be unreachable at the first attempt.
func TestAppend_FirstAttemptsFollowQuickly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int64
		a := appendConns{ctx: t.Context(), dialled: map[raft.ServerID]redial{}, dial: func(context.Context, string, string) (net.Conn, error) {
			attempts.Add(1)
			return nil, ErrAway
		}}
		attemptsIn := func(d time.Duration) int64 {
			for range d / (10 * time.Millisecond) {
				a.take("member")
				pass(10 * time.Millisecond)
			}
			return attempts.Swap(0)
		}
		early := attemptsIn(100 * time.Millisecond)
		attemptsIn(2 * appendRedial)
		late := attemptsIn(3 * appendRedial)
		if early < 3 || late != 3 {
			t.Errorf("%d attempts in the first 100 ms, and later %d in %v", early, late, 3*appendRedial)
		}
	})
}
