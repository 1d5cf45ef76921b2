package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/cli/standby"
	"amqpd/internal/plumbing/terminal"
)

// standbySwitch holds the flags of amqpd standby switch.
type standbySwitch struct {
	consent
	discard bool
}

func standbySwitchCommand() *cobra.Command {
	var s standbySwitch
	cmd := &cobra.Command{
		Use:   "switch DIR",
		Short: "Move from a primary that works to an empty cluster, without losing a message",
		Long: `Move all definitions and messages to the empty cluster that --url names. The command checks the
target, closes the primary to clients, has the standby take a last point, loads that point, compares
the counts and opens the target. It reaches the primary through the standby, which must be running.

No confirmed message is lost, except in queues that the standby excludes, which the plan names.
Clients can use neither site in between, and the primary stays closed. After a failure, the command
says which site may be opened.`,
		Example: `  amqpd standby switch copy --url http://admin:secret@site-b:15672 --dry-run
  amqpd standby switch copy --url http://admin:secret@site-b:15672`,
	}
	cmd.Flags().BoolVar(&s.discard, "discard", false, discardUsage)
	return withNamedTarget(newCommand(s.addFlags(cmd), s.run))
}

func (s *standbySwitch) run(c *call, args []string) error {
	if !standby.IsDirectory(args[0]) {
		return usageError("%s is not the directory of a standby", args[0])
	}
	site, stop, err := c.connectToNewSite(args[0], s.discard)
	if err != nil {
		return err
	}
	defer stop()
	isDone, err := s.isDone(site)
	if err != nil {
		return err
	}
	if isDone {
		c.where = c.place()
		return c.report(object{"messages": 0, "done_already": true}, "The target has taken the primary's place already, so nothing was changed.")
	}
	switchover, err := s.plan(site)
	if err != nil {
		return err
	}
	if proceed, err := c.confirm(s.consent, switchover); !proceed {
		return err
	}
	began := time.Now()
	messages, err := s.move(site)
	switch {
	case err != nil && site.mayBeOpen:
		return fmt.Errorf("%w. The target has all messages, and may be open. Keep the old site closed, and repeat this command", err)
	case err != nil:
		return fmt.Errorf("%w. The old site may be closed, but has all messages, and the target has served none of them. "+
			"Repeat this command, or open the old site with amqpd standby reopen. Do not open the target", err)
	}
	c.say("Point your clients at the new site. The old site stays closed, and this standby still follows the old site.")
	c.say(newStandbyHint)
	took := time.Since(began).Round(10 * time.Millisecond)
	return c.report(object{"messages": messages, "seconds": took.Seconds()}, "Switched over with %s in %s.", terminal.Counted(messages, "message"), took)
}

// isDone reports whether an earlier run has finished the switchover. A primary that is open again after a switchover is the
// working site once more, so its copy may open another.
func (*standbySwitch) isDone(site *newSite) (bool, error) {
	d, err := standby.Open(site.dir)
	if err != nil {
		return false, err
	}
	defer d.Close()
	move, err := site.finishedMove(d)
	if err != nil {
		return false, err
	}
	isOpen, _ := site.primaryIsOpen() // takePoint explains why the primary cannot be asked
	switch {
	case move != nil && isOpen:
		return false, errors.New("the target has taken the primary's place before, and both sites admit clients, so nothing was changed. " +
			"Close the one that is not in use. To switch over again, start the target with empty data directories")
	case move != nil || isOpen:
		return move != nil, nil
	}
	return false, site.checkFirstMove()
}

// takePoint has the standby take a complete point, and prepares its export. The caller closes the directory.
func (*standbySwitch) takePoint(site *newSite) (*standby.Directory, *standby.Export, error) {
	point, err := standby.Reach(site.dir).TakePoint(site.ctx)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil, nil, fmt.Errorf("no standby is running in %s; start it with amqpd standby run, or if the primary is lost, use amqpd standby promote", site.dir)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("the standby cannot take a complete point: %s", err.Error()) // the status is not the target's
	}
	d, err := standby.Open(site.dir)
	if err != nil {
		return nil, nil, err
	}
	export, err := d.Export(point, standby.ExportOptions{})
	if err == nil && len(export.Stale) > 0 {
		err = fmt.Errorf("a node of the primary is down, so %s; a switchover would lose its later messages", describeStale(export.Stale[0]))
	}
	if err == nil && export.Unreached != "" {
		err = fmt.Errorf("a node of the primary is down, so a switchover could lose %s", export.Unreached)
	}
	if err != nil {
		d.Close()
		return nil, nil, err
	}
	return d, export, nil
}

// plan makes every check that is possible while the primary still serves its clients.
func (s *standbySwitch) plan(site *newSite) (plan, error) {
	d, export, err := s.takePoint(site)
	if err != nil {
		return plan{}, err
	}
	defer d.Close()
	if err := site.checkNotPrimary(d); err != nil {
		return plan{}, err
	}
	warnings, err := site.check(export)
	if err == nil {
		err = site.try(export)
	}
	return plan{
		question: "Switch over to this cluster?",
		effects: []string{
			fmt.Sprintf("The copy of the primary %s has %s in %s.", export.Cluster, terminal.Counted(export.Messages, "message"), terminal.Counted(export.Queues, "queue")),
			"The target gets these with the primary's definitions, users and passwords, and its shovels and federation links start.",
		},
		losses: slices.Concat([]string{
			"The primary will end all client connections and stay closed. Exclusive queues end with their connections.",
		}, gapsOf(export), warnings),
		preview: object{"point": export.Point},
	}, err
}

// move closes the primary, and loads its last point into the target.
func (s *standbySwitch) move(site *newSite) (messages int64, err error) {
	if err := standby.ForgetMove(site.dir); err != nil { // or an interruption would leave the note of an earlier move in the way
		return 0, err
	}
	reason := fmt.Sprintf("it was switched over to the cluster %s at %s", site.node.ClusterName(site.ctx), standby.FormatTime(time.Now()))
	if err := standby.Reach(site.dir).Closed(site.ctx, http.MethodPut, object{"reason": reason}, nil); err != nil {
		return 0, fmt.Errorf("the primary cannot be closed: %s", err.Error())
	}
	site.say("The primary is closed.")
	d, export, err := s.takePoint(site)
	if err != nil {
		return 0, err
	}
	defer d.Close()
	return site.load(d, export, true)
}
