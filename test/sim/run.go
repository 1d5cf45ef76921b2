package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"amqpd/test/sim/report"
)

// withCPULimit ends a run in which a goroutine spins, so that simulated time stands still. A run takes a few seconds.
// Unlike a timeout, the limit does not depend on the machine's load.
const withCPULimit = `ulimit -t 40; exec "$0" "$@"`

// runtimeSettings is the GODEBUG of a run. All settings but the first only save time. Without ML-KEM, Go would agree on
// P-384 for the nodes' connections, which can double the time of a run. tlsdemote256ecc=0 makes it X25519.
const runtimeSettings = "tlsmlkem=0,tlsdemote256ecc=0,gcshrinkstackoff=1,madvdontneed=0"

// run is a seed, or a part of its plan.
type run struct {
	seed                         int
	steps, flows, faults, mutant string
}

// outcome is what a run has found and cost.
type outcome struct {
	run
	report.Report
	cpu time.Duration
}

// command returns the command that replays the run.
func (r run) command() string {
	text := fmt.Sprint("go run ./test/sim -log -seeds ", r.seed)
	for _, option := range [][2]string{{"-steps", r.steps}, {"-flows", r.flows}, {"-faults", r.faults}, {"-nodes", *nodes}, {"-without", r.mutant}} {
		if option[1] != "" {
			text += " " + option[0] + " " + option[1]
		}
	}
	if *narrow {
		text += " -narrow"
	}
	return text
}

// execute starts a process for the run, because the goroutines of a killed node never end.
func (r run) execute() outcome {
	cmd := exec.Command("sh", "-c", withCPULimit, binary, "-test.run=^TestSeed$", "-seed", strconv.Itoa(r.seed), "-steps", r.steps, "-flows", r.flows,
		"-faults", r.faults, "-nodes", *nodes, "-mutant", r.mutant, "-follow", *follow,
		fmt.Sprint("-narrow=", *narrow), fmt.Sprint("-log=", *log), fmt.Sprint("-stacks=", *stacks))
	cmd.Env = []string{"GOMAXPROCS=1", "GOGC=off", "TZ=UTC", "GODEBUG=" + runtimeSettings}
	var stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = io.Discard, &stderr
	if *log {
		cmd.Stdout = os.Stdout
	}
	err := cmd.Run()
	o := outcome{run: r}
	if cmd.ProcessState != nil {
		o.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	// A report precedes the run too, so that one that panics can be shrunk.
	var rest []string
	for line := range strings.Lines(stderr.String()) {
		text, isReport := strings.CutPrefix(line, report.Prefix)
		if !isReport || json.Unmarshal([]byte(text), &o.Report) != nil {
			rest = append(rest, line)
		}
	}
	if err != nil || o.Simulated == 0 {
		o.Invariant, o.Detail = "no panic", fmt.Sprint(err, ": ", strings.Join(rest[:min(len(rest), 12)], ""))
	}
	return o
}
