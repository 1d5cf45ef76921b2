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

// auditForgotten records the name of the standby whose record was in a deleted global parameter, if there is one. The
// parameter's name has only the standby's ID.
func (c *call) auditForgotten(standbys []standbyreport.Record, parameter string) {
	for i := range standbys {
		if record := &standbys[i]; record.Parameter() == parameter {
			c.audited("standby.forget", "", record.Name, "id="+record.ID)
		}
	}
}
