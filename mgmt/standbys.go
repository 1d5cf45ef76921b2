package mgmt

import (
	"cmp"
	"encoding/json"
	"slices"

	"amqpd/internal/api/standbyreport"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/jsonshape"
)

var standbyInputs = []input{{name: "name", kind: "string", required: true, doc: "The standby's host; the other fields are those of GET /api/standbys"}}

var undoInputs = []input{
	{name: "vhost", kind: "string", required: true, doc: "The virtual host"},
	{name: "queues", kind: "array", doc: "The names of the queues to purge or delete; without them, the virtual host is deleted"},
}

// getStandbys handles GET /api/standbys.
func getStandbys(c *call) error {
	shown := []standbyreport.Shown{}
	for _, record := range standbyreport.Records(c.view()) {
		shown = append(shown, record.Show(c.s.clock()))
	}
	return c.marshalled(shown)
}

// marshalled responds with a value as package json encodes it.
func (c *call) marshalled(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return c.item(jsonshape.JSONText(text))
}

// putStandby handles PUT /api/standbys/{id}. A standby reports every minute, so the audit trail has only its first report.
func putStandby(c *call) error {
	text, err := c.readAll()
	if err != nil {
		return err
	}
	var report standbyreport.Report
	err = json.Unmarshal(text, &report)
	if err == nil {
		err = checkExcludeSize(report.Exclude)
	}
	if err == nil {
		err = report.Check(c.path("id"))
	}
	if err != nil {
		return badRequest("the standby's report is invalid: %v", err)
	}
	record := standbyreport.NewRecord(c.path("id"), report, c.s.clock())
	commands := []meta.Command{putFindingRecord(record.Parameter(), record)}
	_, isKnown := c.view().GlobalParameter(record.Parameter())
	if others := standbyreport.Records(c.view()); !isKnown && len(others) >= standbyreport.MostStandbys {
		longestSilent := slices.MinFunc(others, func(a, b standbyreport.Record) int { return cmp.Compare(a.Received, b.Received) })
		commands = append(commands, meta.DeleteGlobalParameter{Name: longestSilent.Parameter()})
	}
	if err := c.s.broker.Apply(meta.Batch{Commands: commands}); err != nil {
		return err
	}
	if !isKnown {
		c.audited("standby.add", "", record.Name, "id="+record.ID)
	}
	return c.noContent()
}

// previewUndo handles POST /api/preview/undo. An administrator can delete a virtual host without permissions in it, so the
// virtual host is not part of the path.
func previewUndo(c *call) error {
	b, err := c.bodyWith("vhost")
	if err != nil {
		return err
	}
	vhost, err := b.mandatoryText("vhost")
	if err != nil {
		return err
	}
	var names []string
	if b.has("queues") && json.Unmarshal(b["queues"], &names) != nil {
		return badRequest("queues must be a list of names")
	}
	if !c.isAdministrator() && !c.mayEnter(vhost) {
		return unauthorised("User not authorised to access virtual host")
	}
	if _, exists := c.view().Vhost(vhost); !exists {
		return noVhost()
	}
	loss := standbyreport.Loss{Vhost: vhost, IsVhost: !b.has("queues"), Now: c.s.clock(), MaySeeStandby: c.isMonitor()}
	if loss.IsVhost {
		loss.Queues = slices.Collect(c.view().Queues(vhost))
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if q, exists := c.view().Queue(vhost, name); exists { // a queue that is gone has nothing to lose
			loss.Queues = append(loss.Queues, q)
		}
	}
	return c.marshalled(loss.Undo(standbyreport.Records(c.view())))
}
