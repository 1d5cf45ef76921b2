package mgmt

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"

	"amqpd/internal/auth"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
	"amqpd/mgmt/timeseries"
)

// vhostRow is one row of the virtual host list.
type vhostRow struct {
	*meta.Vhost
	nodes  []nodes.Node
	totals broker.Totals
	read   timeseries.Reader
}

// vhostRows builds a row for each virtual host.
func (c *call) vhostRows(w timeseries.Windows, vhosts ...*meta.Vhost) []*vhostRow {
	all := c.all(0)
	all.Totals() // refreshes the totals of the virtual hosts
	members := all.Nodes()
	rows := make([]*vhostRow, len(vhosts))
	for i, v := range vhosts {
		t, _ := all.VhostTotals(v.Name)
		if kind := c.s.broker.DefaultQueueType(v.Name); kind != v.DefaultQueueType { // the node's default applies
			v = new(*v)
			v.DefaultQueueType = kind
		}
		rows[i] = &vhostRow{v, members, t, c.s.sampler.Vhost(v.Name, w)}
	}
	return rows
}

// vhostShape is the JSON form of a virtual host (management-api §8.8).
var vhostShape = append(jsonshape.Of[*vhostRow]{
	{"name", func(v *vhostRow) value { return str(v.Name) }},
	{"description", func(v *vhostRow) value { return str(v.Description) }},
	{"tags", func(v *vhostRow) value { return strs(v.Tags) }},
	{"default_queue_type", func(v *vhostRow) value { return queueType(v.DefaultQueueType) }},
	{"metadata", func(v *vhostRow) value {
		fields := obj(m("description", str(v.Description)), m("tags", strs(v.Tags)), m("default_queue_type", jsonshape.StringOrMissing(v.DefaultQueueType)))
		if v.Protected {
			fields = append(fields, m("protected_from_deletion", boolean(true)))
		}
		return of(fields)
	}},
	{"protected_from_deletion", func(v *vhostRow) value { return boolean(v.Protected) }},
	{"tracing", func(v *vhostRow) value { return boolean(v.Tracing) }},
	{"stored_bytes", func(v *vhostRow) value { return integer(v.totals.StoredBytes) }},
	{"cluster_state", func(v *vhostRow) value { return v.clusterState() }},
}, vhostMetrics...)

// queueType returns a default queue type, which is classic unless one is set.
func queueType(name string) value { return str(cmp.Or(name, policy.Classic.String())) }

// clusterState reports the virtual host as running on each node that is up.
func (v *vhostRow) clusterState() value {
	state := obj()
	for i := range v.nodes {
		if v.nodes[i].Running {
			state = append(state, m(v.nodes[i].Name, str("running")))
		}
	}
	return of(state)
}

// vhosts handles GET /api/vhosts. Monitoring users see all virtual hosts, other users those in which
// they have a permission.
func vhosts(c *call) error {
	w, err := c.windows(listRangeFault)
	if err != nil {
		return err
	}
	var shown []*meta.Vhost
	for v := range c.view().Vhosts() {
		if c.isMonitor() || c.mayEnter(v.Name) {
			shown = append(shown, v)
		}
	}
	return paged(c, vhostShape, c.vhostRows(w, shown...), func(v *vhostRow) string { return v.Name })
}

// vhost handles GET /api/vhosts/{vhost}.
func vhost(c *call) error {
	v, err := c.vhost()
	if err != nil {
		return err
	}
	w, err := c.windows(rangeFault)
	if err != nil {
		return err
	}
	return single(c, vhostShape, c.vhostRows(w, v)[0])
}

// putVhost handles PUT /api/vhosts/{vhost}. An omitted description or tag list is cleared. The user
// who creates a virtual host gets full permissions in it.
func putVhost(c *call) error {
	b, err := c.body()
	if err != nil {
		return err
	}
	name := c.path("vhost")
	v := meta.Vhost{Name: name}
	old, exists := c.view().Vhost(name)
	if exists {
		v.DefaultQueueType, v.Tracing = old.DefaultQueueType, old.Tracing
	}
	if err := b.vhost(&v); err != nil {
		return err
	}
	commands := []meta.Command{meta.PutVhost{Vhost: v}}
	if !exists && !c.isOperator && !c.user.Outside.Decides() {
		commands = append(commands, meta.PutPermission{Permission: fullPermission(c.user, name)})
	}
	if err := c.apply(meta.Batch{Commands: commands}); err != nil {
		return err
	}
	return c.created(!exists)
}

// fullPermission returns a permission that allows everything.
func fullPermission(user auth.User, vhost string) meta.Permission {
	return meta.Permission{User: user.Name, Vhost: vhost, Configure: ".*", Write: ".*", Read: ".*"}
}

// vhost fills in a virtual host's fields from the body (management-api §7.1).
func (b body) vhost(v *meta.Vhost) (err error) {
	if v.Description, err = b.text("description", ""); err != nil {
		return err
	}
	if v.Tags, err = b.tags("tags"); err != nil {
		return err
	}
	if v.Tracing, err = b.flag("tracing", v.Tracing); err != nil {
		return err
	}
	for _, key := range []string{"defaultqueuetype", "default_queue_type"} {
		kind, err := b.text(key, "")
		if err != nil {
			return err
		}
		if kind == "" {
			continue
		}
		if kind == "undefined" { // as in a definitions file, this returns to the node's default
			v.DefaultQueueType = ""
			continue
		}
		if _, known := policy.ParseKind(kind); !known {
			return badRequest("invalid_queue_type")
		}
		v.DefaultQueueType = kind
	}
	return nil
}

// tags parses an array of strings, or one comma-separated string.
func (b body) tags(key string) ([]string, error) {
	if !b.has(key) {
		return []string{}, nil
	}
	if text, err := b.text(key, ""); err == nil {
		return auth.SplitTags(text), nil
	}
	var list []string
	if json.Unmarshal(b[key], &list) != nil {
		return nil, badRequest("%s must be a list of strings, or one string with commas", key)
	}
	tags := []string{}
	for _, item := range list {
		tags = append(tags, auth.SplitTags(item)...)
	}
	return tags, nil
}

// deleteVhost handles DELETE /api/vhosts/{vhost}.
func deleteVhost(c *call) error {
	if _, err := c.vhost(); err != nil {
		return err
	}
	who := c.requester()
	c.s.nodes.Look(0)
	if totals, isKnown := c.s.nodes.VhostActivity(c.path("vhost")); isKnown {
		who.Destroys = new(totals.Messages())
	}
	err := c.s.broker.ApplyFor(who, meta.DeleteVhost{Name: c.path("vhost")})
	if errors.Is(err, meta.ErrReserved) {
		return &apiError{http.StatusPreconditionFailed, "precondition_failed", str(err.Error())}
	}
	return c.done(err)
}

// protectVhost handles POST and DELETE /api/vhosts/{vhost}/deletion/protection.
func protectVhost(c *call) error {
	if _, err := c.vhost(); err != nil {
		return err
	}
	return c.done(c.apply(meta.ProtectVhost{Name: c.path("vhost"), Protected: c.route.method == http.MethodPost}))
}

// startVhost handles POST /api/vhosts/{vhost}/start/{node}. It has nothing to do, because virtual
// hosts never stop on a running node.
func startVhost(c *call) error {
	if n, _ := c.s.nodes.Named(c.path("node")); !n.Running {
		return badRequest("Request to node %s failed with nodedown", c.path("node"))
	}
	if _, err := c.vhost(); err != nil {
		return err
	}
	return c.noContent()
}

// vhostMetrics holds a virtual host's statistics. Each is omitted until there is something to count
// (management-api §8.8).
var vhostMetrics = func() (fields jsonshape.Of[*vhostRow]) {
	fields = jsonshape.Of[*vhostRow]{{"message_stats", func(r *vhostRow) value {
		return r.read.MessageStats(&r.totals.Stats, timeseries.GroupConfirm, timeseries.GroupDeliver)
	}}}
	for _, f := range []timeseries.Metric{timeseries.Messages, timeseries.Ready, timeseries.Unacked, timeseries.Received, timeseries.Sent} {
		key, details := f.Keys()
		fields = append(fields,
			jsonshape.Field[*vhostRow]{key, func(r *vhostRow) value { return r.metric(f, (*timeseries.Measurement).Number) }},
			jsonshape.Field[*vhostRow]{details, func(r *vhostRow) value { return r.metric(f, (*timeseries.Measurement).Details) }})
	}
	return fields
}()

// metric measures one metric and formats it with show.
func (r *vhostRow) metric(f timeseries.Metric, show func(*timeseries.Measurement) value) value {
	t := &r.totals
	w, now, counted := r.read.Lengths, t.Messages(), t.Queues > 0 || t.Stats.Any()
	switch f {
	case timeseries.Ready:
		now = t.Ready
	case timeseries.Unacked:
		now = t.Unacked
	case timeseries.Received:
		w, now, counted = r.read.Data, int64(t.Received), t.Received+t.Sent > 0
	case timeseries.Sent:
		w, now, counted = r.read.Data, int64(t.Sent), t.Received+t.Sent > 0
	}
	if !counted && (w == nil || !r.read.HasHistory(f)) {
		return missing
	}
	found := r.read.Measure(f, now, w)
	return show(&found)
}
