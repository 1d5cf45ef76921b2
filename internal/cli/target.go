package cli

import (
	"strconv"

	"github.com/spf13/cobra"

	"amqpd/internal/api/nodeclient"
)

// targetAnnotation holds a command's nodeclient.Kind. A command without the annotation is an everyday command.
const targetAnnotation = "target"

// withTarget sets how a command treats variables and contexts, and returns the command.
func withTarget(kind nodeclient.Kind, cmd *cobra.Command) *cobra.Command {
	cmd.Annotations[targetAnnotation] = strconv.Itoa(int(kind))
	return cmd
}

// chooseTarget sets the call's target. If that is a context, the context's virtual host stands in for a missing --vhost.
func (c *call) chooseTarget() error {
	flags := c.cmd.Flags()
	c.isVhostGiven = flags.Changed("vhost")
	kind, _ := strconv.Atoi(c.cmd.Annotations[targetAnnotation])                          // 0 is nodeclient.Everyday
	if onlyChecks, _ := flags.GetBool("check"); onlyChecks && c.cmd.Name() == "restore" { // it asks no node, so no target can be wrong
		kind = int(nodeclient.FlagsOnly)
	}
	choice, err := nodeclient.Choose(c.ctx, nodeclient.Command{
		Flags: flags, Kind: nodeclient.Kind(kind), TakesVhost: !c.isVhostGiven && !flags.Lookup("vhost").Hidden, DefaultVhost: c.vhost,
	})
	if err != nil {
		return usageError("%v", err)
	}
	for _, note := range choice.Notes {
		c.say("%s", note)
	}
	c.target = choice.Target
	if choice.Vhost != "" && !c.isVhostGiven {
		c.vhost, c.isVhostGiven = choice.Vhost, true
	}
	return nil
}
