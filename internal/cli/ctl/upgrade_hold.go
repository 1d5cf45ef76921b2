package ctl

import "strings"

// upgradeHold is the answer of GET /api/upgrade.
type upgradeHold struct {
	Held     bool
	HeldBy   []string `json:"held_by"`
	Asked    bool     `json:"hold_upgrade"`
	Previous string   `json:"previous_release"`
	Waiting  []struct{ Feature, Protection string }
}

// upgradeHold returns the state of the upgrade, or nil unless a node asks for a hold. So the status commands print what
// RabbitMQ's do by default.
func (c *call) upgradeHold() *upgradeHold {
	var u upgradeHold
	err := c.get("/api/upgrade", &u) // RabbitMQ lacks the route
	if err != nil || (!u.Held && !u.Asked) {
		return nil
	}
	return &u
}

// withUpgradeSection adds the state of a hold to the text of a status command.
func (c *call) withUpgradeSection(parts []section) []section {
	u := c.upgradeHold()
	if u == nil {
		return parts
	}
	if !u.Held {
		return append(parts, section{"Upgrade", []string{"Not held: this version's features are in use, and no rollback to " + u.Previous + " is promised"}})
	}
	lines := []string{
		"Held: nodes can go back to " + u.Previous,
		"Held by: " + strings.Join(u.HeldBy, ", "),
	}
	if len(u.Waiting) > 0 {
		lines = append(lines, "These protections wait for finalize_upgrade:", "")
	}
	for _, w := range u.Waiting {
		lines = append(lines, " * "+w.Feature+": "+w.Protection)
	}
	return append(parts, section{"Upgrade", lines})
}

// withUpgradeKey is withUpgradeSection for the machine-readable formats.
func (c *call) withUpgradeKey(status object) object {
	u := c.upgradeHold()
	if u == nil {
		return status
	}
	waiting := object{}
	for _, w := range u.Waiting {
		waiting[w.Feature] = w.Protection
	}
	status["upgrade"] = object{"held": u.Held, "held_by": atoms(u.HeldBy), "previous_release": u.Previous, "waiting": waiting}
	return status
}

// finalizeUpgrade implements rabbitmq-upgrade finalize_upgrade.
func finalizeUpgrade(c *call) error {
	c.banner("Finalizing the upgrade ...")
	err := c.post("/api/upgrade/finalize", nil)
	if err != nil {
		return err
	}
	return c.say("The upgrade is final, and all protections are on")
}
