package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/cli/standby"
	"amqpd/internal/plumbing/terminal"
	"amqpd/internal/plumbing/units"
)

const discardUsage = "go on even if a queue's limits drop some of its messages on the target"

// newStandbyHint ends a promotion and a switchover. A standby follows only the disks of its own primary.
const newStandbyHint = "The new site has no standby yet. Start one with a new directory."

// standbyPromotion holds the flags and the state of amqpd standby promote.
type standbyPromotion struct {
	consent
	at                                 time.Time // zero for the newest point
	incomplete, ignorePrimary, discard bool

	status standby.Status // of the directory, once plan has read it
}

func standbyPromoteCommand() *cobra.Command {
	var p standbyPromotion
	cmd := &cobra.Command{
		Use:   "promote DIR",
		Short: "After the loss of the primary, load the copy into an empty cluster",
		Long: `Load the newest complete point into the empty cluster that --url names, and start its links to
other brokers. The target refuses clients until it has all messages. If the command is interrupted,
repeat it. Once it has succeeded, a repetition changes nothing.

What the primary has confirmed after that point is lost, and what was consumed since is delivered
again. So the command refuses while the primary serves clients: "amqpd standby switch" loses
nothing then. To rehearse, use "amqpd restore DIR", which starts no links.`,
		Example: `  amqpd standby promote copy --url http://admin:secret@site-b:15672 --dry-run
  amqpd standby promote copy --url http://admin:secret@site-b:15672`,
	}
	cmd.Flags().Var(units.TimeFlag(&p.at), "at", atUsage)
	cmd.Flags().BoolVar(&p.incomplete, "incomplete", false, "take the newest round, even if it lacks messages")
	cmd.Flags().BoolVar(&p.ignorePrimary, "ignore-primary", false, "go on although something serves clients at the primary's address, or may do so")
	cmd.Flags().BoolVar(&p.discard, "discard", false, discardUsage)
	return withNamedTarget(newCommand(p.addFlags(cmd), p.run))
}

func (p *standbyPromotion) run(c *call, args []string) error {
	if p.incomplete && !p.at.IsZero() {
		return usageError("--at chooses among the complete points, so it excludes --incomplete")
	}
	site, stop, err := c.connectToNewSite(args[0], p.discard)
	if err != nil {
		return err
	}
	defer stop()
	d, err := standby.Open(args[0])
	if err != nil {
		return err
	}
	defer d.Close()
	move, err := site.finishedMove(d)
	if err != nil {
		return err
	}
	if move != nil {
		return p.reportDone(c, d, move)
	}
	if err := site.checkFirstMove(); err != nil {
		return err
	}
	export, promotion, err := p.plan(site, d, p.at)
	if err == nil && p.dryRun {
		err = site.try(export)
	}
	if err != nil {
		return err
	}
	if proceed, err := c.confirm(p.consent, promotion); !proceed {
		return err
	}
	messages, err := site.load(d, export, false)
	switch {
	case err != nil && site.mayBeOpen:
		return fmt.Errorf("%w. The target has all messages, and may be open; repeat this command, which finds out", err)
	case err != nil && site.isLoading:
		return fmt.Errorf("%w. The target stays closed to clients; repeat this command", err)
	case err != nil:
		return err
	}
	c.say("Point your clients at the new site. So that the old site cannot serve clients if it returns, run this with a login of the old site:")
	c.say("  %s", fencingCommand(p.status.Primary))
	c.say("Keep the standby running. Once the old site is back and closed, amqpd standby recover fetches the messages that this point lacks.")
	c.say(newStandbyHint)
	return c.report(object{"point": export.Point, "messages": messages}, "Promoted the %s, with %s.",
		describePoint(export.Point, &p.status), terminal.Counted(messages, "message"))
}

// reportDone ends a promotion that an earlier run has finished. That is a failure if --at asks for another point.
func (p *standbyPromotion) reportDone(c *call, d *standby.Directory, move *standby.Move) error {
	when := standby.FormatTime(move.Point)
	if !p.at.IsZero() {
		point, err := d.Choose(p.at)
		if err != nil || !point.Time.Equal(move.Point) {
			return fmt.Errorf("the target is the working site already, with the point of %s, so nothing was changed. "+
				"amqpd restore --at --replace takes it to another point", when)
		}
	}
	c.where = c.place()
	return c.report(object{"messages": 0, "done_already": true}, "The target has been promoted already, with the point of %s, so nothing was changed.", when)
}

// fencingCommand returns the command that closes the old site. The URLs of its nodes have no login, and may be unknown.
func fencingCommand(primary []string) string {
	urls := cmp.Or(strings.Join(primary, ","), "http://OLD-NODE:15672")
	urls = strings.Replace(urls, "://", "://USER:PASSWORD@", 1) // the other URLs get the login of the first
	return "amqpd standby close --wait --url '" + strings.ReplaceAll(urls, "'", "%27") + "'"
}

// plan chooses the point, checks both sites, and says what the promotion costs.
func (p *standbyPromotion) plan(site *newSite, d *standby.Directory, at time.Time) (*standby.Export, plan, error) {
	point, err := d.Choose(at)
	var newest standby.Point
	if points := d.Points(); len(points) > 0 {
		newest = points[len(points)-1]
	}
	if p.incomplete && newest.Number != 0 {
		point, err = newest, nil
	}
	if err != nil {
		return nil, plan{}, err
	}
	status, _ := d.Status(site.ctx)
	p.status = status
	effects, err := p.checkPrimary(site, &status)
	if err != nil {
		return nil, plan{}, err
	}
	export, err := d.Export(point, standby.ExportOptions{})
	if err != nil {
		return nil, plan{}, err
	}
	warnings, err := site.check(export)
	if err != nil {
		return nil, plan{}, err
	}
	if status.Point.Number == point.Number { // later rounds may have found the primary unchanged
		point = status.Point
	}
	result := plan{question: "Promote this point?", preview: object{"point": point}}
	result.effects = append(effects, fmt.Sprintf("The cluster %s has %s in %s at the %s.", point.Cluster,
		terminal.Counted(point.Messages-point.Lacking, "message"), terminal.Counted(point.Queues, "queue"), describePoint(export.Point, &status)),
		"The target gets the primary's definitions, users and passwords, and its shovels and federation links start.")
	result.losses = slices.Concat([]string{fmt.Sprintf("Messages that the primary has confirmed after %s may be lost, and those that were consumed since are delivered again.",
		standby.FormatTime(point.Began))}, gapsOf(export), warnings)
	for _, damage := range d.Damaged {
		result.losses = append(result.losses, damage.Error())
	}
	if !point.Complete {
		result.losses = append(result.losses, "This round is not complete: "+describeLack(point)+".")
	}
	if newest.Number > point.Number && at.IsZero() {
		added, err := d.Added(point, newest)
		if err == nil {
			result.hints = append(result.hints, fmt.Sprintf("The round of %s would add %s, but %s. --incomplete takes that round instead.",
				standby.FormatTime(newest.Time), terminal.Counted(added, "message"), describeLack(newest)))
		}
	}
	return export, result, nil
}

// describeLack says why a point is not complete.
func describeLack(p standby.Point) string {
	if p.Lacking > 0 {
		return "it lacks " + terminal.Counted(p.Lacking, "message")
	}
	return "it may lack messages that were moving between queues"
}

// checkPrimary fails if the primary serves clients, or may do so. Otherwise it returns what each of its nodes has answered.
func (p *standbyPromotion) checkPrimary(site *newSite, status *standby.Status) (answers []string, err error) {
	primary := standby.ProbePrimary(site.ctx, site.dir, status.Primary)
	switch {
	case p.ignorePrimary:
	case primary.Serving != "":
		return nil, errors.New("the primary still serves clients at " + primary.Serving + ", so nothing was changed. amqpd standby switch moves it " +
			"without a loss, and amqpd standby close stops it. If that address leads to another cluster now, add --ignore-primary")
	case primary.Doubt != "":
		return nil, errors.New("it is unknown whether the primary still serves clients (" + primary.Doubt + "), so nothing was changed. " +
			"If you are sure that the primary is down, add --ignore-primary")
	}
	return primary.Answers, nil
}
