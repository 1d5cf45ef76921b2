package ctl

import (
	"fmt"
	"slices"
)

// A node without a majority still answers commands, but cannot know the state of the other nodes, and can change nothing.
// The commands say so on standard error, so that the output that scripts read stays the same.

// warnOfOutage prints Identity.WaitsFor before a command that reports on the broker or uses it. Like a banner, the warning is
// omitted if quiet or machine-readable output was requested.
func (c *call) warnOfOutage() {
	if c.node == nil || c.node.WaitsFor == "" || c.quiet || c.silent || c.structured() || c.formatter == "csv" {
		return
	}
	name := c.command.name()
	if name == "health" { // it lists the outage as a finding
		return
	}
	if c.command.needs == running || slices.Contains([]string{"is_booting", "is_running", "check_running"}, name) {
		fmt.Fprintln(c.Err, "Warning: "+printable(c.node.WaitsFor))
		c.warnedOfOutage = true
	}
}

// explainOutage prints Identity.WaitsFor after the text of a failure, which the outage has probably caused.
func (c *call) explainOutage() {
	if c.node != nil && c.node.WaitsFor != "" && !c.warnedOfOutage {
		fmt.Fprintln(c.Err, "\n"+printable(c.node.WaitsFor))
	}
}
