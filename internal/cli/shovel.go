package cli

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"
)

// shovelPatience is how long a command waits for a shovel to start or to stop.
const shovelPatience = 3 * time.Second

func shovelCommand() *cobra.Command {
	return group(&cobra.Command{
		Use:   "shovel",
		Short: "Feed a queue's messages to a webhook or to another broker",
		Example: `  amqpd shovel add hook orders https://example.com/orders
  amqpd shovel list
  amqpd shovel pause hook`,
	}, shovelListCommand(), shovelAddCommand(), shovelPauseCommand(), shovelResumeCommand(), shovelDeleteCommand())
}

// shovels are looked up as parameters, because a policymaker may read those even without the right to see a shovel's status.
var shovels = kind{"shovel", "parameters/shovel", "amqpd shovel list"}

func shovelNames(c *call) ([]string, error) { return c.names(shovels.in(c.vhost)) }

// shovelResult is what the commands that change a shovel print as JSON. It lacks the definition, which holds secrets.
type shovelResult struct {
	Vhost  string `json:"vhost"`
	Name   string `json:"name"`
	State  string `json:"state,omitempty"` // "" if the user may not see it, or if the shovel is deleted
	Reason string `json:"reason,omitempty"`
}

// awaitShovel waits a moment until a shovel is in one of the states, and returns its last state.
func (c *call) awaitShovel(name string, isAwaited func(state string) bool) shovelResult {
	result := shovelResult{Vhost: c.vhost, Name: name}
	deadline := time.Now().Add(shovelPatience)
	// The change has been made, so an error, as for a user without the tag monitoring, only leaves the state unknown.
	_ = c.poll(func() (bool, error) {
		var list []shovelResult
		err := c.get(path("shovels", c.vhost), &list)
		if err != nil {
			return false, err
		}
		wasListed := result.State != ""
		result = shovelResult{Vhost: c.vhost, Name: name}
		for _, s := range list {
			if s.Name == name {
				result = s
			}
		}
		isGone := wasListed && result.State == "" // a shovel with src-delete-after deletes itself
		return isGone || isAwaited(result.State) || time.Now().After(deadline), nil
	})
	return result
}

// reportStart waits for a shovel to run, and prints the result of the change that should start it.
func (c *call) reportStart(name, sentence string) error {
	s := c.awaitShovel(name, func(state string) bool { return state == "running" })
	switch s.State {
	case "running":
		sentence += " It is running."
	case "paused":
		sentence += " It is paused, because " + s.Reason + "."
	case "terminated":
		c.say("Warning: the shovel does not run: %s", s.Reason)
	case "":
	default:
		sentence += " It is " + s.State + "."
	}
	return c.report(s, "%s", sentence)
}

func shovelPauseCommand() *cobra.Command {
	var k consent
	return newCommand(k.addFlags(&cobra.Command{
		Use:   "pause SHOVEL",
		Short: "Stop a shovel until it is resumed",
		Long: "Stop a shovel until it is resumed. Its messages wait at the source. The shovel stays paused through\n" +
			"restarts, failovers and changes of its definition. If messages would be lost, the command asks.",
		Example: `  amqpd shovel pause hook`,
	}), connected(k.pauseShovel))
}

func (k *consent) pauseShovel(c *call, args []string) error {
	name := args[0]
	proceed, err := c.confirmShovelChange(*k, name, "pause", "Pause the shovel %q?")
	if !proceed {
		return err
	}
	err = c.do(http.MethodPut, path("shovels", "vhost", c.vhost, name, "pause"), nil, nil)
	if err != nil {
		return c.orMissing(err, shovels, name)
	}
	s := c.awaitShovel(name, func(state string) bool { return state == "paused" })
	if s.State != "paused" && s.State != "" {
		return c.report(s, "The shovel %q starts no new work, and is paused when its running work has ended.", name)
	}
	return c.report(s, "Paused the shovel %q.", name)
}

func shovelResumeCommand() *cobra.Command {
	return newCommand(&cobra.Command{
		Use:     "resume SHOVEL",
		Short:   "Start a paused shovel",
		Example: `  amqpd shovel resume hook`,
	}, connected(resumeShovel))
}

func resumeShovel(c *call, args []string) error {
	name := args[0]
	err := c.do(http.MethodPut, path("shovels", "vhost", c.vhost, name, "resume"), nil, nil)
	if err != nil {
		return c.orMissing(err, shovels, name)
	}
	return c.reportStart(name, fmt.Sprintf("Resumed the shovel %q.", name))
}

func shovelDeleteCommand() *cobra.Command {
	var k consent
	return newCommand(k.addFlags(&cobra.Command{
		Use:   "delete SHOVEL",
		Short: "Delete a shovel",
		Long: "Delete a shovel. The queues and exchanges that it connects stay. A shovel from an exchange has\n" +
			"a queue of its own, which is deleted with it. If messages would be lost, the command asks.",
		Example: `  amqpd shovel delete hook`,
	}), connected(k.deleteShovel))
}

func (k *consent) deleteShovel(c *call, args []string) error {
	name := args[0]
	proceed, err := c.confirmShovelChange(*k, name, "deletion", "Delete the shovel %q?")
	if !proceed {
		return err
	}
	err = c.do(http.MethodDelete, path("shovels", "vhost", c.vhost, name), nil, nil)
	if refusedWith(err, "Protected") {
		return errors.New("the shovel is protected by its key internal; amqpd ctl delete_shovel --force deletes it anyway")
	}
	if err != nil {
		return c.orMissing(err, shovels, name)
	}
	return c.report(shovelResult{Vhost: c.vhost, Name: name}, "Deleted the shovel %q.", name)
}

// confirmShovelChange previews the pause or the deletion of a shovel, and reports whether to go on. question has a verb for the name.
func (c *call) confirmShovelChange(k consent, name, change, question string) (bool, error) {
	preview, err := c.preview(path("preview", "shovels", c.vhost, name, change), object{})
	if err != nil {
		return false, c.orMissing(err, shovels, name)
	}
	return c.confirm(k, preview.shovelPlan(c, fmt.Sprintf(question, name)))
}

// shovelPlan is like plan, for a change that leaves the settings of queues as they are.
func (p *changePreview) shovelPlan(c *call, question string) plan {
	result := p.plan(c, question)
	result.effects = p.Links
	return result
}
