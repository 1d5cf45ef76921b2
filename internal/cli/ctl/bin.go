package ctl

import (
	"amqpd/internal/cli/binnotes"
	"amqpd/internal/plumbing/terminal"
)

// watchBin makes a command say on standard error what the bin has kept from now on. isCertain means that the command
// removes messages, so that it also has to say if none were kept.
func (c *call) watchBin(scope binnotes.Scope, isCertain bool) {
	if !c.tellsOfBin() {
		return
	}
	c.bin, c.expectsRemoval = binnotes.Begin(c.ctx, c.node.Client, scope), isCertain
}

// tellsOfBin reports whether the command may say on standard error what the bin has kept.
//
// Scripts that were written for RabbitMQ may take any text on standard error for a failure. So under the names of RabbitMQ's
// tools, only a person at a terminal gets the note.
func (c *call) tellsOfBin() bool {
	return !c.quiet && !c.silent && (c.tool == personalTool || terminal.Is(c.Err))
}
