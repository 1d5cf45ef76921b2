// Package report has what the process of one seed tells the command that started it.
package report

import "time"

// Prefix begins the line of the output that has the Report, as JSON.
const Prefix = "REPORT "

// Report is the outcome of one run.
type Report struct {
	Nodes     int
	Flows     []string
	Steps     []int // the numbers of the faults that were injected
	Confirmed int
	Simulated time.Duration
	Digest    uint64         // of the time, sender and size of every write to the network
	Events    map[string]int // how often each fault was injected, and each message was logged

	Invariant string // the name of the one that was violated, or ""
	Detail    string
}
