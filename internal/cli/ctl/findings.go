package ctl

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"amqpd/internal/plumbing/units"
)

// The exit codes of health, which are those of monitoring plugins.
const (
	exitWarning  = 1
	exitCritical = 2
	exitUnknown  = 3
)

// healthReport is the response of GET /api/health/findings.
type healthReport struct {
	Partial  bool
	Counts   struct{ Critical, Warning, Info, Muted int }
	Kinds    map[string]int
	Findings []finding
}

type finding struct {
	ID, Kind, Severity string
	Vhost, Name, Node  string
	Summary, Advice    string
	Related            []string
	MutedUntil         int64 `json:"muted_until"`
}

// showHealth implements amqpd ctl health.
func showHealth(c *call) error {
	route := path("health", "findings")
	if c.own.Changed("vhost") {
		route = path("health", "findings", c.vhost)
	}
	var text json.RawMessage
	err := c.get(route, &text)
	if err != nil {
		return err
	}
	var r healthReport
	err = json.Unmarshal(text, &r)
	if err != nil {
		return err
	}
	switch c.formatter {
	case "":
		r.describe(c)
	case "json":
		_, err = fmt.Fprintf(c.Out, "%s\n", text)
	default:
		err = c.print(r.rows())
	}
	if err != nil {
		return err
	}
	return r.verdict()
}

// verdict returns the exit code as a failure without a text.
func (r *healthReport) verdict() error {
	switch {
	case r.Counts.Critical > 0:
		return &failure{code: exitCritical}
	case r.Counts.Warning > 0:
		return &failure{code: exitWarning}
	case r.Partial:
		return &failure{code: exitUnknown}
	}
	return nil
}

func (r *healthReport) describe(c *call) {
	fmt.Fprintf(c.Out, "Findings: %d critical, %d warning, %d info, %d muted\n", r.Counts.Critical, r.Counts.Warning, r.Counts.Info, r.Counts.Muted)
	if r.Partial {
		fmt.Fprintln(c.Out, "A node has not answered in time, so there may be more.")
	}
	if c.quiet || c.silent {
		return
	}
	unlisted := 0
	for _, n := range r.Kinds {
		unlisted += n
	}
	for _, f := range r.Findings {
		fmt.Fprintf(c.Out, "\n%s\n", printable(f.title()))
		for _, line := range append(append([]string{f.Summary + "."}, f.Related...), f.Advice) {
			if line != "" {
				fmt.Fprintf(c.Out, "  %s\n", printable(line))
			}
		}
		if f.MutedUntil == 0 {
			unlisted--
		}
	}
	if unlisted > 0 {
		fmt.Fprintf(c.Out, "\n%d more of these kinds are not listed.\n", unlisted)
	}
}

func (f *finding) title() string {
	title := strings.TrimSpace(fmt.Sprintf("%s  %s  %s  %s", f.ID, f.Severity, f.Kind, f.Name))
	if f.Vhost != "" {
		title += " in " + f.Vhost
	}
	if f.MutedUntil != 0 {
		title += ", muted until " + time.UnixMilli(f.MutedUntil).UTC().Format(time.RFC3339)
	}
	return title
}

func (r *healthReport) rows() rows {
	all := rows{columns: []string{"id", "severity", "kind", "vhost", "name", "node", "muted", "summary"}}
	for _, f := range r.Findings {
		all.list = append(all.list, []any{f.ID, f.Severity, f.Kind, f.Vhost, f.Name, f.Node, f.MutedUntil != 0, f.Summary})
	}
	return all
}

// muteFinding implements amqpd ctl mute_finding.
func muteFinding(c *call) error {
	span, isValid := units.Duration(c.args[1])
	if !isValid {
		return c.badArgument(". The duration must be like 30m, 12h or 7d.")
	}
	c.banner("Muting finding %s for %s ...", c.args[0], c.args[1])
	return c.put(path("health", "mutes", c.args[0]), object{"seconds": int64(span / time.Second), "reason": c.text("reason")})
}

// unmuteFinding implements amqpd ctl unmute_finding.
func unmuteFinding(c *call) error {
	c.banner("Unmuting finding %s ...", c.args[0])
	err := c.delete(path("health", "mutes", c.args[0]))
	if hasStatus(err, http.StatusNotFound) {
		return fail(exitData, "Finding %s is not muted", c.args[0])
	}
	return err
}
