package mgmt

import (
	"encoding/json"
	"fmt"
	"regexp"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mgmt/findings"
)

const (
	maxMuteSeconds = 30 * 24 * 60 * 60
	// maxMutes applies to each virtual host, and to all other findings together, so that no tenant uses up another's.
	maxMutes = 1000
)

var findingID = regexp.MustCompile(`^[0-9a-f]{16}$`)

var muteInputs = []input{
	{name: "seconds", kind: "integer", required: true, doc: "How long the finding stays muted; at most 30 days"},
	{name: "reason", kind: "string", doc: "For the audit trail; at most 255 bytes"},
}

// mute is the record of a muted finding in the definitions.
type mute struct {
	Until int64  `json:"until"` // Unix ms
	Vhost string `json:"vhost,omitempty"`
	User  string `json:"user,omitempty"`
}

// mutes returns until when findings are muted, in Unix ms by ID.
func (s *Server) mutes() map[string]int64 {
	now, until := s.clock(), map[string]int64{}
	for id, record := range meta.FindingRecords[mute](s.broker.Definitions(), meta.MutedPrefix) {
		if record.Until > now {
			until[id] = record.Until
		}
	}
	return until
}

// putMute handles PUT /api/health/mutes/{id}. An administrator may also mute a finding that is absent, ahead of planned work.
func putMute(c *call) error {
	id := c.path("id")
	f := c.findingByID(id)
	record := mute{Vhost: f.Vhost, User: f.User}
	err := c.checkMute(id, record)
	if err != nil {
		return err
	}
	seconds, reason, err := c.muteBody()
	if err != nil {
		return err
	}
	if c.pruneMutes(id)[record.Vhost] >= maxMutes {
		return badRequest("%d findings are muted already; unmute some first", maxMutes)
	}
	record.Until = c.s.clock() + seconds*1000
	err = c.s.broker.Apply(putFindingRecord(meta.MutedPrefix+id, record))
	if err != nil {
		return err
	}
	c.audited("finding.mute", f.Vhost, id, fmt.Sprintf("seconds=%d reason=%q name=%q finding=%q", seconds, reason, f.Name, f.Summary))
	c.s.findings.notOlderThan(0)
	return c.noContent()
}

// deleteMute handles DELETE /api/health/mutes/{id}.
func deleteMute(c *call) error {
	id := c.path("id")
	record := meta.FindingRecords[mute](c.view(), meta.MutedPrefix)[id]
	err := c.checkMute(id, record)
	if err != nil {
		return err
	}
	err = c.s.broker.Apply(meta.DeleteGlobalParameter{Name: meta.MutedPrefix + id})
	if err != nil {
		return err
	}
	c.audited("finding.unmute", record.Vhost, id, "")
	c.s.findings.notOlderThan(0)
	return c.noContent()
}

// findingByID returns a current finding that the caller sees, or the zero value.
func (c *call) findingByID(id string) findings.Finding {
	for _, f := range c.s.findings.current().Findings {
		if f.ID() == id && c.viewer().Sees(&f) {
			return f
		}
	}
	return findings.Finding{}
}

// checkMute refuses a malformed ID, and a policymaker whose finding it is not. That caller cannot tell a hidden finding
// from an absent one.
func (c *call) checkMute(id string, record mute) error {
	if !findingID.MatchString(id) {
		return badRequest("the ID of a finding has 16 hexadecimal digits")
	}
	visible := c.isMonitor() || record.User == "" || record.User == c.user.Name
	if c.isAdministrator() || visible && record.Vhost != "" && c.mayEnter(record.Vhost) {
		return nil
	}
	return notFound()
}

func (c *call) muteBody() (seconds int64, reason string, err error) {
	b, err := c.bodyWith("seconds")
	if err != nil {
		return 0, "", err
	}
	seconds, err = b.integer("seconds", 0)
	if err != nil || seconds < 1 || seconds > maxMuteSeconds {
		return 0, "", badRequest("seconds must be from 1 to %d, which is 30 days", maxMuteSeconds)
	}
	reason, err = b.text("reason", "")
	if err != nil || len(reason) > policy.MaxName {
		return 0, "", badRequest("reason must be a text of at most %d bytes", policy.MaxName)
	}
	return seconds, reason, nil
}

// pruneMutes deletes the mutes that have run out, and counts the others by virtual host. It skips one ID.
func (c *call) pruneMutes(except string) map[string]int {
	now, counts := c.s.clock(), map[string]int{}
	var expired []meta.Command
	for id, record := range meta.FindingRecords[mute](c.view(), meta.MutedPrefix) {
		switch {
		case id == except:
		case record.Until > now:
			counts[record.Vhost]++
		default:
			expired = append(expired, meta.DeleteGlobalParameter{Name: meta.MutedPrefix + id})
		}
	}
	if len(expired) > 0 {
		_ = c.s.broker.Apply(meta.Batch{Commands: expired}) // another request was first, or the next one tries again
	}
	return counts
}

// putFindingRecord returns the command that stores a record for meta.FindingRecords.
func putFindingRecord(name string, record any) meta.Command {
	text, _ := json.Marshal(record) // records have only strings and numbers
	return meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: name, Value: text}}
}
