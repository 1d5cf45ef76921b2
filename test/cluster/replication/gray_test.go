package replication

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"amqpd/test/internal/system"
)

// In a gray failure a node neither works properly nor is gone.

const (
	// grayTime is how long a gray failure lasts. It is longer than the silence after which a node is
	// declared down.
	grayTime = 4 * time.Second
	// slowSync is the time that a slow disk adds to each sync.
	slowSync = 300 * time.Millisecond
)

// slowDisk delays each sync of node i, until Heal.
func (s *scenario) slowDisk(i, _ int) {
	s.t.Helper()
	trace := exec.Command("strace", "-f", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", slowSync.Microseconds()), "-p", strconv.Itoa(s.Nodes[i].Pid()))
	trace.SysProcAttr = system.Child()
	said, err := trace.StderrPipe()
	if err == nil {
		err = trace.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	lines := bufio.NewReader(said)
	s.OnHeal(func() {
		_ = trace.Process.Signal(syscall.SIGTERM)
		_, _ = io.Copy(io.Discard, lines)
		_ = trace.Wait()
	})
	if line, _ := lines.ReadString('\n'); !strings.Contains(line, "attached") {
		s.Heal()
		s.t.Fatalf("strace did not attach: %s", line)
	}
}

// slowLink limits the link of node i to 1 Mbit/s, far less than the load needs.
func (s *scenario) slowLink(i, _ int) { s.OnHeal(s.Network.Throttle(i, "1mbit")) }

// refuseAll makes a firewall reset all TCP between node i and the others, while its process and its
// clients carry on.
func (s *scenario) refuseAll(i, _ int) { s.OnHeal(s.Network.Refuse(i, true)) }

// refuseIncoming resets only the connections that other nodes make to node i.
func (s *scenario) refuseIncoming(i, _ int) { s.OnHeal(s.Network.Refuse(i, false)) }

// pauses freezes node i three times, each for less than the silence after which it is declared down.
func (s *scenario) pauses(i, _ int) {
	for n := range 3 {
		if n > 0 {
			time.Sleep(300 * time.Millisecond)
		}
		s.Freeze(i)
		time.Sleep(time.Duration(600+chance.IntN(1000)) * time.Millisecond)
		s.Heal()
	}
}
