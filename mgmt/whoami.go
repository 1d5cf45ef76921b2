package mgmt

// whoami handles GET /api/whoami.
func whoami(c *call) error {
	return c.item(obj(m("name", str(c.user.Name)), m("tags", strs(c.user.Tags))))
}

// authSettings handles GET /api/auth, which a console requests before login.
func authSettings(c *call) error {
	return c.item(obj(m("enable_uaa", boolean(false)), m("uaa_client_id", str("")), m("uaa_location", str(""))))
}
