package ctl

import (
	"fmt"
	"maps"
	"net/http"
	"strings"

	"amqpd/internal/cli/binnotes"
	"amqpd/internal/policy"
)

// vhostFlags maps the flags that describe a virtual host to their keys in the management API.
var vhostFlags = map[string]string{"description": "description", "tags": "tags", "default-queue-type": "default_queue_type"}

// addVhost implements rabbitmqctl add_vhost. Without flags, an existing virtual host is left
// unchanged.
func addVhost(c *call) error {
	name := c.args[0]
	c.banner(`Adding vhost "%s" ...`, name)
	body := map[string]any{}
	for flag, key := range vhostFlags {
		if text := c.text(flag); text != "" {
			body[key] = text
		}
	}
	if len(body) == 0 && c.get(path("vhosts", name), &object{}) == nil {
		return nil
	}
	return c.put(path("vhosts", name), body)
}

// deleteVhost implements rabbitmqctl delete_vhost.
func deleteVhost(c *call) error {
	c.banner(`Deleting vhost "%s" ...`, c.args[0])
	c.watchBin(binnotes.Scope{Vhost: c.args[0]}, true)
	err := c.delete(path("vhosts", c.args[0]))
	if hasStatus(err, http.StatusNotFound) {
		return noVhost(c.args[0])
	}
	if hasStatus(err, http.StatusPreconditionFailed) {
		return fail(exitData, "Cannot delete this virtual host: it is protected from deletion. To lift the protection, inspect and update its metadata")
	}
	return err
}

// protectVhost implements rabbitmqctl enable_vhost_deletion_protection.
func protectVhost(c *call) error {
	c.banner(`Protecting virtual host "%s" from removal by updating its metadata...`, c.args[0])
	return c.protect(c.args[0], true)
}

// unprotectVhost implements rabbitmqctl disable_vhost_deletion_protection.
func unprotectVhost(c *call) error {
	c.banner(`Removing deletion protection from virtual host "%s" by updating its metadata...`, c.args[0])
	return c.protect(c.args[0], false)
}

// protect sets or lifts a virtual host's protection from deletion.
func (c *call) protect(name string, on bool) error {
	method := http.MethodDelete
	if on {
		method = http.MethodPost
	}
	err := c.node.do(c.ctx, method, path("vhosts", name, "deletion", "protection"), nil, nil)
	if hasStatus(err, http.StatusNotFound) {
		return noVhost(name)
	}
	return err
}

// updateVhost implements rabbitmqctl update_vhost_metadata.
func updateVhost(c *call) error {
	changes := object{}
	for flag, key := range vhostFlags {
		if c.own.Changed(flag) {
			changes[key] = c.text(flag)
		}
	}
	protects, protected, kind := c.own.Changed("protected-from-deletion"), c.text("protected-from-deletion"), c.text("default-queue-type")
	switch _, known := policy.ParseKind(kind); {
	case len(changes) == 0 && !protects:
		return c.misused("not enough arguments.")
	case c.own.Changed("default-queue-type") && !known:
		return c.badArgument(": Default queue type must be one of: quorum, stream, classic. Provided: " + kind)
	case protects && protected != "true" && protected != "false":
		return c.badArgument(": --protected-from-deletion must be true or false. Provided: " + protected)
	}
	c.banner(`Updating metadata of vhost "%s" ...`, c.args[0])
	if protects {
		if err := c.protect(c.args[0], protected == "true"); err != nil || len(changes) == 0 {
			return err
		}
	}
	return c.changeVhost(c.args[0], func(v object) { maps.Copy(v, changes) })
}

// changeVhost fetches a virtual host, applies change and writes it back. Fields that the request omits
// stay as they are.
func (c *call) changeVhost(name string, change func(object)) error {
	var v object
	if err := c.get(path("vhosts", name), &v); err != nil {
		if hasStatus(err, http.StatusNotFound) {
			return noVhost(name)
		}
		return err
	}
	body := object{"description": v["description"], "tags": v["tags"]} // a PUT clears these two
	change(body)
	return c.put(path("vhosts", name), body)
}

// setVhostTags implements rabbitmqctl set_vhost_tags.
func setVhostTags(c *call) error {
	tags := c.args[1:]
	c.banner(`Setting tags for virtual host "%s" to [%s] ...`, c.args[0], strings.Join(tags, ", "))
	return c.changeVhost(c.args[0], func(v object) { v["tags"] = append([]string{}, tags...) })
}

// traceOn implements rabbitmqctl trace_on.
func traceOn(c *call) error { return c.trace("Starting", "enabled", true) }

// traceOff implements rabbitmqctl trace_off.
func traceOff(c *call) error { return c.trace("Stopping", "disabled", false) }

// trace turns message tracing on or off for a virtual host.
func (c *call) trace(doing, done string, on bool) error {
	c.banner(`%s tracing for vhost "%s" ...`, doing, c.vhost)
	if err := c.changeVhost(c.vhost, func(v object) { v["tracing"] = on }); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Trace %s for vhost %s\n", done, c.vhost)
	return nil
}

// restartVhost implements rabbitmqctl restart_vhost.
func restartVhost(c *call) error {
	c.banner("Trying to restart vhost '%s' on node '%s' ...", c.vhost, c.node.Node)
	if err := c.requireVhost(); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Vhost '%s' is already running on node '%s'\n", c.vhost, c.node.Node)
	return nil
}
