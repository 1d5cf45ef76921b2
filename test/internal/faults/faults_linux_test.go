package faults

import (
	"os"
	"syscall"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// Only Heal may end a freeze, so the SIGCONT that the kernel sends to an orphaned group of tests must not reach a node.
func TestFreeze_NodeHasItsOwnProcessGroup(t *testing.T) {
	n := amqpd.Start(t)
	group, err := syscall.Getpgid(n.Pid())
	must.OK(t, err)
	must.Equal(t, group, n.Pid())
}
