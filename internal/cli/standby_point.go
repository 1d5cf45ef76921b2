package cli

import (
	"fmt"
	"io"
	"regexp"

	"amqpd/internal/cli/operation"
	"amqpd/internal/cli/standby"
	"amqpd/internal/plumbing/terminal"
)

// atUsage explains --at.
const atUsage = "take the newest complete point up to this `time`, such as 22:30, 2027-01-31T12:00:00Z, or 10m for 10 minutes ago"

// describePoint names a point by its time, with its age. A round that finds the primary unchanged stores nothing, so the
// newest point of an idle cluster has a second time: that of the last round, from which its age counts.
func describePoint(p standby.Point, status *standby.Status) string {
	if status.Point.Number != p.Number || !status.Point.Time.After(p.Time) {
		return "point of " + timeAndAge(p.Time)
	}
	return "point of " + standby.FormatTime(p.Time) + ", which was still current at " + timeAndAge(status.Point.Time)
}

// gapsOf returns a sentence for each way in which a complete point differs from the primary at its time.
func gapsOf(e *standby.Export) (gaps []string) {
	const mostNamed = 10
	if e.Exclude != "" {
		gaps = append(gaps, fmt.Sprintf("The point has no messages of the queues that match %s, because of --exclude.", e.Exclude))
	}
	for _, stale := range e.Stale[:min(len(e.Stale), mostNamed)] {
		gap := "Its node was down, so " + describeStale(stale) + "."
		if stale.Lacking > 0 {
			gap += " An earlier point may have a whole copy, which amqpd restore --at --queue brings back."
		}
		gaps = append(gaps, gap)
	}
	if e.Unreached != "" {
		gaps = append(gaps, "A node was down, so the point may lack "+e.Unreached+".")
	}
	if more := len(e.Stale) - mostNamed; more > 0 {
		gaps = append(gaps, fmt.Sprintf("The nodes of %s were down too.", terminal.Counted(int64(more), "other queue")))
	}
	return gaps
}

// usePoint makes amqpd restore read a point of a standby's directory instead of a file. The caller closes the directory.
func (o *restoreFlags) usePoint(c *operationCall) (*standby.Directory, error) {
	d, err := standby.Open(o.Path)
	if err != nil {
		return nil, operation.Fail(operation.ExitData, "%v", err)
	}
	export, err := o.exportPoint(d)
	if err != nil {
		d.Close()
		return nil, operation.Fail(operation.ExitData, "%v. Nothing was changed.", err)
	}
	o.Archive = export.Open
	told := c.work.Text()
	if c.work.Quiet { // which point was taken is too important to leave out
		told = c.errOut
	}
	status, _ := d.Status(c.cmd.Context())
	fmt.Fprintf(told, "Taking the %s.\n", describePoint(export.Point, &status))
	warnOfGaps(c.errOut, d, export)
	return d, nil
}

func (o *restoreFlags) exportPoint(d *standby.Directory) (*standby.Export, error) {
	point, err := d.Choose(o.at)
	if err != nil {
		return nil, err
	}
	excluded, _ := regexp.Compile(point.Exclude) // the standby has checked it
	for _, queue := range o.Queues {
		if point.Exclude != "" && excluded.MatchString(queue) {
			return nil, fmt.Errorf("the point has no messages of the queue %q, because the standby had --exclude %s", queue, point.Exclude)
		}
	}
	return d.Export(point, standby.ExportOptions{Only: o.Includes})
}

func warnOfGaps(to io.Writer, d *standby.Directory, e *standby.Export) {
	for _, damage := range d.Damaged {
		fmt.Fprintln(to, "Warning:", damage)
	}
	for _, gap := range gapsOf(e) {
		fmt.Fprintln(to, "Warning:", terminal.Printable(gap))
	}
}
