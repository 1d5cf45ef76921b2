package cluster

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

func TestBranch_Admit(t *testing.T) {
	at := func(index, term uint64, a, b itemCount) []byte {
		f := &fsm{members: map[string]*memberState{
			"a": {Process: a.process, Done: serials{UpTo: a.serial}},
			"b": {Process: b.process, Done: serials{UpTo: b.serial}},
		}}
		return f.progress(index, term)
	}
	own := at(50, 2, itemCount{10, 20}, itemCount{11, 20})
	for name, c := range map[string]struct {
		sender              []byte
		admitted, abandoned bool
	}{
		"the same":               {own, true, false},
		"behind":                 {at(40, 2, itemCount{10, 15}, itemCount{9, 99}), true, false},
		"ahead":                  {at(60, 3, itemCount{10, 20}, itemCount{12, 1}), true, false},
		"an earlier release":     {[]byte("its-id"), true, false},
		"after a force boot":     {at(1<<40, forceBootLead+2, itemCount{10, 5}, itemCount{12, 1}), true, false},
		"a newer, short branch":  {at(30, 2, itemCount{10, 5}, itemCount{12, 1}), false, true},
		"a newer, longer branch": {at(90, 3, itemCount{10, 5}, itemCount{12, 50}), false, true},
		"an older branch":        {at(90, 5, itemCount{10, 70}, itemCount{9, 30}), false, false},
	} {
		abandoned := false
		b := &branch{onAbandon: func() { abandoned = true }}
		b.advance(own)
		admitted := b.admit(raft.RPC{Command: &raft.InstallSnapshotRequest{Leader: c.sender}, RespChan: make(chan raft.RPCResponse, 1)})
		if admitted != c.admitted || abandoned != c.abandoned {
			t.Errorf("%s: admitted %t, abandoned %t", name, admitted, abandoned)
		}
	}
}

// A wrong clock has numbered an earlier process. The process that follows a fork must still have a higher number.
func TestBranch_SetAsideKeepsTheProcessNumber(t *testing.T) {
	config := Config{FS: disk.NewMemoryFS(), Dir: "consensus"}
	open := func() *Node {
		n := &Node{config: config, log: slog.New(slog.DiscardHandler)}
		if err := n.openFiles(); err != nil {
			t.Fatal(err)
		}
		return n
	}
	n := open()
	ahead := n.process + uint64(time.Hour.Milliseconds())
	err := errors.Join(
		n.raftLog.remember(keyProcess, binary.LittleEndian.AppendUint64(nil, ahead)),
		n.raftLog.remember(keyForked, []byte{1}),
		n.raftLog.Close(),
	)
	if err != nil {
		t.Fatal(err)
	}
	n = open()
	defer n.raftLog.Close()
	if n.raftLog.has(keyForked) || n.process <= ahead {
		t.Errorf("process %d follows %d, and the branch is set aside: %t", n.process, ahead, !n.raftLog.has(keyForked))
	}
}
