package cluster

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// These tests hold what doc.go lists under "What is assumed of hashicorp/raft".

// answerOf has from send a request to another node, and returns the response.
func answerOf(t *testing.T, from, to *testNode, request raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
	t.Helper()
	request.RPCHeader = raftHeader(from.config.ID)
	response := new(raft.AppendEntriesResponse)
	err := from.transport.appendOnce(from.transport.NetworkTransport, raft.ServerID(to.config.ID), &request, response)
	if err != nil {
		t.Fatal(err)
	}
	return response
}

func TestLibrary_MismatchIsNoStoreFailure(t *testing.T) {
	gray(t, 3, func(t *testing.T, _ *grayCluster, nodes []*testNode) {
		term, last := nodes[0].consensus().CurrentTerm(), nodes[1].consensus().LastIndex()
		for name, request := range map[string]raft.AppendEntriesRequest{
			"missing entry": {Term: term, PrevLogEntry: last + 100, PrevLogTerm: term},
			"other term":    {Term: term, PrevLogEntry: last, PrevLogTerm: term + 1},
			"old leader":    {Term: term - 1, PrevLogEntry: last, PrevLogTerm: term},
		} {
			response := answerOf(t, nodes[0], nodes[1], request)
			if response.Success || isStoreFailure(&request, response) {
				t.Errorf("%s: %+v", name, response)
			}
		}
	})
}

func TestLibrary_DeprecatedFieldsArriveUnread(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		g.handOver(nodes[1], nodes...)
		leader, member := nodes[1], nodes[2]
		leader.propose(t, "line")
		address, _ := member.consensus().LeaderWithID()
		vote, _ := member.raftLog.Get([]byte(keyVoteFor))
		if string(address) != leader.config.ID || string(vote) != leader.config.ID {
			t.Errorf("the leader's address is %q, and the vote is for %q", address, vote)
		}
		arrived := make(chan []byte, 100)
		member.transport.SetHeartbeatHandler(func(rpc raft.RPC) {
			request := rpc.Command.(*raft.AppendEntriesRequest)
			select {
			case arrived <- request.Leader: //nolint:staticcheck // see progressTag
			default:
			}
			rpc.Respond(&raft.AppendEntriesResponse{Term: request.Term, Success: true}, nil)
		})
		if decodeProgress(<-arrived).index == 0 {
			t.Error("a heartbeat has no progress")
		}
	})
}

func TestLibrary_HeartbeatsPassASlowDisk(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		extra := &g.syncs[nodes[1].config.Name[0]-'a']
		extra.Store(int64(2 * time.Second))
		go func() { _, _ = nodes[0].Propose(t.Context(), []byte("slow")) }()
		pass(leaderTick)
		began := time.Now()
		response := answerOf(t, nodes[0], nodes[1], raft.AppendEntriesRequest{Term: nodes[0].consensus().CurrentTerm()})
		if !response.Success || time.Since(began) > leaderTick {
			t.Errorf("%+v after %v", response, time.Since(began))
		}
		extra.Store(0)
		pass(3 * time.Second)
	})
}

// A vote's term is written only with its candidate, so it is missing if the library changes their order or keys.
func TestLibrary_StoresAVoteTermFirst(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		g.handOver(nodes[1], nodes...)
		for _, key := range []string{keyTerm, keyVoteTerm} {
			term, err := nodes[1].raftLog.GetUint64([]byte(key))
			if err != nil || term != nodes[1].consensus().CurrentTerm() {
				t.Errorf("%s is %d: %v", key, term, err)
			}
		}
	})
}

func TestLibrary_CommitsOnlyWhatARequestMatches(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		d := depose(t, w, 3)
		r, leader := d.consensus(), w.leader(d.rest...)
		var matched raft.Log
		err := d.raftLog.GetLog(r.CommitIndex(), &matched)
		if err != nil || r.LastIndex() == matched.Index {
			t.Fatalf("no entry follows %d: %v", matched.Index, err)
		}
		responses := make(chan raft.RPCResponse, 1)
		d.transport.pass(raft.RPC{RespChan: responses, Command: &raft.AppendEntriesRequest{
			RPCHeader: raftHeader(leader.config.ID), Term: leader.consensus().CurrentTerm(),
			PrevLogEntry: matched.Index, PrevLogTerm: matched.Term, LeaderCommitIndex: leader.consensus().CommitIndex(),
		}})
		response := (<-responses).Response.(*raft.AppendEntriesResponse)
		if !response.Success || r.CommitIndex() != matched.Index {
			t.Errorf("%+v: committed up to %d, but matched only %d", response, r.CommitIndex(), matched.Index)
		}
	})
}

// Such an entry would pass for the one that the new leader has at its index, and the two logs would differ for good.
func TestLibrary_DeposedLeaderAppendsNothingInTheNewTerm(t *testing.T) {
	gray(t, 3, func(t *testing.T, _ *grayCluster, nodes []*testNode) {
		r := nodes[0].consensus()
		term, last := r.CurrentTerm()+1, r.LastIndex()
		response := answerOf(t, nodes[1], nodes[0], raft.AppendEntriesRequest{Term: term})
		if !response.Success {
			t.Fatalf("the heartbeat is refused: %+v", response)
		}
		err := r.Apply((&bundle{node: nodes[0].config.ID}).appendHead(nil), 0).Error()
		var entry raft.Log
		if nodes[0].raftLog.GetLog(last+1, &entry) == nil && entry.Term == term {
			t.Errorf("entry %d has the term of another leader: %v", entry.Index, err)
		}
	})
}

func TestLibrary_ListedTestsExist(t *testing.T) {
	files, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	var source strings.Builder
	for _, f := range files {
		text, _ := os.ReadFile(f.Name())
		source.Write(text)
	}
	doc, _ := os.ReadFile("doc.go")
	names := regexp.MustCompile(`Test\w+_\w+`).FindAllString(string(doc), -1)
	if len(names) == 0 {
		t.Error("doc.go names no test")
	}
	for _, name := range names {
		if !strings.Contains(source.String(), "func "+name+"(") {
			t.Errorf("doc.go names %s, which does not exist", name)
		}
	}
}
