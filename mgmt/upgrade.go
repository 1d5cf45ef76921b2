package mgmt

// getUpgrade handles GET /api/upgrade.
func getUpgrade(c *call) error {
	u := c.s.broker.Upgrade()
	waiting := make([]value, len(u.Waiting))
	for i, p := range u.Waiting {
		waiting[i] = of(obj(m("feature", str(p.Feature)), m("protection", str(p.Does))))
	}
	return c.item(obj(
		m("held", boolean(u.Held)), m("held_by", strs(u.HeldBy)), m("hold_upgrade", boolean(u.Asked)),
		m("previous_release", str(u.Previous)), m("waiting", list(waiting...)),
	))
}

// finalizeUpgrade handles POST /api/upgrade/finalize.
func finalizeUpgrade(c *call) error { return c.done(c.s.broker.FinalizeUpgrade(c.actor())) }
