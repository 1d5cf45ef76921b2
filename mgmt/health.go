package mgmt

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/rabbitmq/generation"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
)

// healthy sends the response of a passed check (management-api §16). Every check fails on a paused
// node, because load balancers may use any of them.
func (c *call) healthy(more ...member) error {
	if c.s.broker.Paused() {
		return c.unhealthy(broker.ErrPaused.Error())
	}
	return c.item(append(obj(m("status", str("ok"))), more...))
}

// unhealthy sends the 503 response of a failed check.
func (c *call) unhealthy(reason string, more ...member) error {
	return c.respond(http.StatusServiceUnavailable, func(e *encoder) {
		append(obj(m("status", str("failed")), m("reason", str(reason))), more...).Write(e, nil)
	})
}

// alarmNames describes the resources that can raise an alarm.
var alarmNames = []struct {
	name string
	on   func(*nodes.Node) bool
	// the current value and its limit, in bytes
	now, limit func(*nodes.Node) uint64
}{
	{
		"memory", func(n *nodes.Node) bool { return n.MemoryAlarm },
		func(n *nodes.Node) uint64 { return n.Memory.Resident }, func(n *nodes.Node) uint64 { return n.MemoryLimit },
	},
	{
		"disk space", func(n *nodes.Node) bool { return n.DiskAlarm },
		func(n *nodes.Node) uint64 { return n.DiskFree }, func(n *nodes.Node) uint64 { return n.DiskLimit },
	},
}

// alarms lists the active alarms. Every user may see them, because an alarm blocks all publishers.
func alarms(on []nodes.Node) value {
	all := []value{}
	for i := range on {
		for _, a := range alarmNames {
			if n := &on[i]; a.on(n) {
				all = append(all, of(obj(m("node", str(n.Name)), m("resource", str(a.name)), m("now", integer(a.now(n))), m("limit", integer(a.limit(n))))))
			}
		}
	}
	return list(all...)
}

// getAlarms handles GET /api/health/checks/alarms.
func getAlarms(c *call) error {
	return c.checkAlarms("There are alarms in effect in the cluster", c.all(0).Nodes()...)
}

// getLocalAlarms handles GET /api/health/checks/local-alarms.
func getLocalAlarms(c *call) error {
	return c.checkAlarms("There are alarms in effect on the node", c.s.nodes.Own())
}

// checkAlarms fails with reason if any of the given nodes has an active alarm.
func (c *call) checkAlarms(reason string, on ...nodes.Node) error {
	var all []value
	for i := range on {
		for _, a := range alarmNames {
			if a.on(&on[i]) {
				all = append(all, of(obj(m("node", str(on[i].Name)), m("resource", str(a.name)))))
			}
		}
	}
	if all == nil {
		return c.healthy()
	}
	return c.unhealthy(reason, m("alarms", list(all...)))
}

// getNodeHealth handles GET /api/healthchecks/node and /api/healthchecks/node/{node}.
func getNodeHealth(c *call) error {
	n := c.s.nodes.Own()
	if c.has("node") {
		exists := false
		if n, exists = c.all(0).Named(c.path("node")); !exists {
			return notFound()
		}
	}
	if !n.Running {
		return c.unhealthy("nodedown")
	}
	var limits []string
	for _, a := range alarmNames {
		if a.on(&n) {
			limits = append(limits, "{resource_limit,"+strings.Fields(a.name)[0]+",'"+n.Name+"'}")
		}
	}
	if limits == nil {
		return c.healthy()
	}
	return c.unhealthy("resource alarm(s) in effect:[" + strings.Join(limits, ",") + "]")
}

// getPortHealth handles GET /api/health/checks/port-listener/{port}.
func getPortHealth(c *call) error {
	port, err := strconv.Atoi(c.path("port"))
	if err != nil || port < 0 {
		return badRequest("Invalid port")
	}
	var ports []value
	for _, l := range c.s.broker.Listeners() {
		if l.Port == port {
			return c.healthy(m("port", integer(port)))
		}
		ports = append(ports, integer(l.Port))
	}
	return c.unhealthy("No active listener", m("missing", integer(port)), m("ports", list(ports...)))
}

// protocolAliases maps the names that the protocol check accepts to the listeners' protocol names
// (management-api §16).
var protocolAliases = map[string]string{
	"amqp091": "amqp", "amqp0.9.1": "amqp", "amqp0-9-1": "amqp", "amqp0_9_1": "amqp",
	"amqp10": "amqp", "amqp1.0": "amqp", "amqp1-0": "amqp", "amqp1_0": "amqp",
	"amqps":   "amqp/ssl",
	"streams": "stream/ssl", "stream+tls": "stream/ssl", "stream+ssl": "stream/ssl",
	"mqtt3.1": "mqtt", "mqtt3.1.1": "mqtt", "mqtt31": "mqtt", "mqtt311": "mqtt", "mqtt3_1": "mqtt", "mqtt3_1_1": "mqtt",
	"mqtt5": "mqtt", "mqtt5.0": "mqtt", "mqtt50": "mqtt", "mqtt5_0": "mqtt",
	"mqtts": "mqtt/ssl", "mqtt+tls": "mqtt/ssl", "mqtt+ssl": "mqtt/ssl",
	"stomp1.0": "stomp", "stomp1.1": "stomp", "stomp1.2": "stomp", "stomp10": "stomp", "stomp11": "stomp", "stomp12": "stomp",
	"stomp1_0": "stomp", "stomp1_1": "stomp", "stomp1_2": "stomp",
	"stomps": "stomp/ssl", "stomp+tls": "stomp/ssl", "stomp+ssl": "stomp/ssl",
	"http1": "http", "http1.1": "http", "http_api": "http", "management": "http", "management_ui": "http", "ui": "http",
	"cli": "clustering", "distribution": "clustering",
	"webamqp": "http/web-amqp", "web-amqp": "http/web-amqp", "web_amqp": "http/web-amqp", "web-amqp/tls": "https/web-amqp", "web-amqp/ssl": "https/web-amqp",
	"webmqtt": "http/web-mqtt", "web-mqtt": "http/web-mqtt", "web_mqtt": "http/web-mqtt",
	"webmqtt/tls": "https/web-mqtt", "web-mqtt/tls": "https/web-mqtt", "webmqtt/ssl": "https/web-mqtt", "web-mqtt/ssl": "https/web-mqtt",
	"webmqtt+tls": "https/web-mqtt", "web-mqtt+tls": "https/web-mqtt", "webmqtt+ssl": "https/web-mqtt", "web-mqtt+ssl": "https/web-mqtt",
	"webstomp": "http/web-stomp", "web-stomp": "http/web-stomp", "web_stomp": "http/web-stomp",
	"webstomp/tls": "https/web-stomp", "web-stomp/tls": "https/web-stomp", "webstomp/ssl": "https/web-stomp", "web-stomp/ssl": "https/web-stomp",
	"webstomp+tls": "https/web-stomp", "web-stomp+tls": "https/web-stomp", "webstomp+ssl": "https/web-stomp", "web-stomp+ssl": "https/web-stomp",
}

// getProtocolHealth handles GET /api/health/checks/protocol-listener/{protocol}, which takes a
// comma-separated list.
func getProtocolHealth(c *call) error {
	var active, wanted, absent []string
	for _, l := range c.s.broker.Listeners() {
		active = append(active, l.Protocol)
	}
	for name := range strings.SplitSeq(strings.ToLower(c.path("protocol")), ",") {
		protocol := cmp.Or(protocolAliases[name], name)
		if wanted = append(wanted, protocol); !slices.Contains(active, protocol) {
			absent = append(absent, protocol)
		}
	}
	switch {
	case absent != nil && len(wanted) == 1 && !generation.ListsProtocols.In(c.s.broker.Generation()): // RabbitMQ 3 takes no list
		return c.unhealthy("No active listener", m("missing", str(absent[0])), m("protocols", strs(active)))
	case absent != nil:
		return c.unhealthy("No active listener", m("missing", strs(absent)), m("protocols", strs(active)))
	}
	return c.healthy(m("protocol", str(strings.Join(wanted, ","))), m("protocols", strs(active)))
}

// certificateUnits maps the time units of the certificate check to days.
var certificateUnits = map[string]int{"day": 1, "week": 7, "month": 30, "year": 365}

// getCertificateHealth handles GET
// /api/health/checks/certificate-expiration/{within}/{unit}.
func getCertificateHealth(c *call) error {
	unit, ok := certificateUnits[strings.TrimSuffix(strings.ToLower(c.path("unit")), "s")]
	if !ok {
		return badRequest("Time unit not recognised. Supported units: days, weeks, months, years.")
	}
	within, err := strconv.Atoi(c.path("within"))
	if err != nil || within < 0 || within > 1_000_000 {
		return badRequest("Invalid expiration value.")
	}
	limit := time.UnixMilli(c.s.clock()).AddDate(0, 0, within*unit)
	var expired []value
	for _, l := range c.s.broker.Listeners() {
		certificate := c.s.certificates[l.Protocol]
		if certificate == nil {
			continue
		}
		file, expires := certificate()
		if expires.After(limit) {
			continue
		}
		expired = append(expired, of(obj(m("node", str(c.s.broker.NodeName())), m("protocol", str(l.Protocol)),
			m("interface", str(l.Host)), m("port", integer(l.Port)), m("certfile", str(file)), m("cacertfile", str("")),
			m("certfile_expires_on", list(str(expires.UTC().Format(time.DateTime)))), m("cacertfile_expires_on", list()))))
	}
	if expired == nil {
		return c.healthy()
	}
	return c.unhealthy("Certificates expiring", m("expired", list(expired...)))
}

// getVhostHealth handles GET /api/health/checks/virtual-hosts. It needs no check of its own, because a
// node does not start unless all virtual hosts do.
func getVhostHealth(c *call) error { return c.healthy() }

// getSyncHealth fails if this node holds the last in-sync replica of a mirrored queue, and no other is current.
func getSyncHealth(c *call) error {
	return c.checkQueues("There are classic mirrored queues without online synchronised mirrors",
		func(q *meta.Queue, copies nodes.Copies) bool {
			if q.Kind != "classic" || !copies.LastOn(c.s.broker.NodeName()) || c.s.nodes.CurrentElsewhere(q, copies) > 0 {
				return false
			}
			v, _ := c.s.broker.Outline(q)
			return len(copies) > 1 || mirrored(&v)
		})
}

// getQuorumHealth fails if a quorum queue or a stream would have no majority of current replicas without this node.
func getQuorumHealth(c *call) error {
	return c.checkQueues("There are quorum queues that would lose their quorum if the target node is shut down",
		func(q *meta.Queue, copies nodes.Copies) bool {
			online := copies.Names(nodes.Online)
			return q.Kind != "classic" && slices.Contains(online, c.s.broker.NodeName()) && c.s.nodes.CurrentElsewhere(q, copies) <= len(copies)/2
		})
}

// checkQueues fails with reason if any queue is critical. A single node always passes, because its
// queues could not move anywhere. The verdict covers all queues, but the response names only those that the caller may see.
func (c *call) checkQueues(reason string, critical func(*meta.Queue, nodes.Copies) bool) error {
	if len(slices.Collect(c.view().Nodes())) < 2 {
		return c.healthy(m("reason", str("single node cluster")))
	}
	c.s.nodes.Stale() // CurrentElsewhere goes only by recent answers
	c.s.nodes.Look(0)
	var found []value
	failed, viewer := false, c.viewer()
	for q := range c.view().QueuesByID() {
		if !critical(q, c.s.nodes.Copies(q)) {
			continue
		}
		failed = true
		if viewer.Administrator || viewer.MayEnter(q.Vhost) {
			found = append(found, failedQueue(q))
		}
	}
	if !failed {
		return c.healthy()
	}
	return c.unhealthy(reason, m("queues", list(found...)))
}

// failedQueue describes a queue that makes a check fail.
func failedQueue(q *meta.Queue) value {
	return of(obj(m("name", str(q.Name)), m("readable_name", str("queue '"+q.Name+"' in vhost '"+q.Vhost+"'")),
		m("type", str(q.Kind)), m("virtual_host", str(q.Vhost))))
}

// getLeaderHealth handles the paths below /api/health/checks/quorum-queues-without-elected-leaders. A
// queue with too few replicas in sync counts as well: it may have a leader, but confirms nothing.
func getLeaderHealth(c *call) error {
	vhosts, err := c.visibleVhosts()
	if err != nil {
		return err
	}
	text := ""
	if c.has("pattern") {
		text = c.path("pattern")
	}
	pattern, err := policy.CompilePattern(text)
	if err != nil {
		return badRequest("pattern: %s", err)
	}
	var found []value
	for _, v := range vhosts {
		for q := range c.view().Queues(v.Name) {
			p, placed := c.view().Placement(q.ID)
			if placed && q.Kind == "quorum" && (p.Leader == 0 || c.s.nodes.Minority(q) || c.s.nodes.IsCutOff(q)) && pattern.MatchString(q.Name) {
				found = append(found, failedQueue(q))
			}
		}
	}
	if found == nil {
		return c.healthy()
	}
	return c.unhealthy("Detected quorum queues without an elected leader", m("queues", list(found...)))
}

// getStoreHealth handles GET /api/health/checks/metadata-store/initialized. It needs no check of its
// own, because the API opens only after the definitions have been loaded.
func getStoreHealth(c *call) error { return c.healthy() }

// getStoreDataHealth handles GET /api/health/checks/metadata-store/initialized/with-data.
func getStoreDataHealth(c *call) error {
	if c.view().Counts().Vhosts == 0 {
		return c.unhealthy("Metadata store has no virtual hosts")
	}
	return c.healthy()
}

// getInService handles GET /api/health/checks/is-in-service and ready-to-serve-clients. Load balancers
// use them to keep new clients away from a draining node or a closed cluster.
//
// A readiness probe of Kubernetes passes closed=ok. A pod that is not ready leaves its Service, and with it goes the HTTP
// API, through which a switchover takes its last copy and an operator reopens the cluster.
func getInService(c *call) error {
	if c.view().Closed() && c.r.URL.Query().Get("closed") != "ok" {
		return c.unhealthy(broker.ErrClosed.Error()) // the check needs no login, so it does not say who or why
	}
	if c.draining(c.s.broker.ID()) {
		return c.unhealthy("this rabbit node is not currently available to serve")
	}
	return c.healthy()
}

// getBelowConnectionLimit handles GET /api/health/checks/below-node-connection-limit.
func getBelowConnectionLimit(c *call) error {
	if c.s.broker.AtConnectionCap() {
		return c.unhealthy("node connection limit is reached")
	}
	return c.healthy()
}

// getTargetSize handles GET /api/health/checks/reached-target-cluster-size, the startup probe of the
// Kubernetes operator. Members that are down count too, so that a restarting pod does not wait for the
// others.
func getTargetSize(c *call) error {
	members := max(len(slices.Collect(c.view().Nodes())), 1)
	if members < c.s.targetSize {
		return c.unhealthy(fmt.Sprintf("the cluster has %d of %d members", members, c.s.targetSize))
	}
	return c.healthy()
}

// getGenerationHealth handles GET /api/health/checks/rabbitmq-generation.
func getGenerationHealth(c *call) error {
	own := m("generation", jsonshape.RawJSON([]byte(generation.Of(c.s.broker.Generation()).Name)))
	if others := c.s.broker.OtherGeneration(); others != nil {
		return c.unhealthy("There are nodes with another rabbitmq-generation", own, m("nodes", strs(others)))
	}
	return c.healthy(own)
}

// alivenessQueue is the queue that the aliveness test declares. It is never deleted.
const alivenessQueue = "aliveness-test"

// getAliveness handles GET /api/aliveness-test/{vhost}: it declares a queue, publishes a message to it
// and gets the message back. The round trip runs on this node, unless that can have no queue.
func getAliveness(c *call) error {
	if _, err := c.vhost(); err != nil {
		return err
	}
	a, err := c.agent()
	if err != nil {
		return err
	}
	if own, name := c.ownAlivenessQueue(a); own != nil {
		return c.roundTripMessage(own, name)
	}
	if _, err := a.DeclareQueue(amqp.QueueDeclare{Queue: alivenessQueue}); err != nil {
		return readError(err)
	}
	c.definitions = nil // reload them: the queue exists now
	if q, exists := c.view().Queue(c.path("vhost"), alivenessQueue); exists {
		return c.onNamed(c.s.nodes.NodeOf(q), func(c *call) error { return c.roundTripMessage(a, alivenessQueue) })
	}
	return c.roundTripMessage(a, alivenessQueue)
}

// ownAlivenessExpires is how long a node's own aliveness queue outlasts its last test, in milliseconds.
const ownAlivenessExpires = 15 * 60 * 1000

// ownAlivenessQueue declares a queue on this node if another node has alivenessQueue, so that the test does not depend
// on that one. Monitoring users often have permissions only for the usual name, so those are checked, and the
// returned agent needs none. It is nil if the usual queue has to do.
func (c *call) ownAlivenessQueue(user *broker.Agent) (_ *broker.Agent, name string) {
	b, vhost := c.s.broker, c.path("vhost")
	self, member := c.view().Node(b.ID())
	usual, exists := c.view().Queue(vhost, alivenessQueue)
	if !member || self.Witness || !exists || c.s.nodes.NodeOf(usual) == self.Name || user.MayUseQueue(alivenessQueue) != nil {
		return nil, ""
	}
	who := c.actor()
	who.Operator = true
	a, err := b.As(who, vhost)
	if err != nil {
		return nil, ""
	}
	name = alivenessQueue + "-" + self.Name
	_, err = a.DeclareQueue(amqp.QueueDeclare{Queue: name, Arguments: amqp.Table{
		{Key: "x-expires", Value: amqp.Long(ownAlivenessExpires)}, {Key: "x-queue-leader-locator", Value: amqp.LongStr("client-local")},
	}})
	if q, exists := b.Definitions().Queue(vhost, name); err != nil || !exists || c.s.nodes.NodeOf(q) != self.Name {
		return nil, ""
	}
	return a, name
}

// roundTripMessage publishes one message to a queue, which must be local, and gets it
// back.
func (c *call) roundTripMessage(a *broker.Agent, queue string) error {
	msg := broker.Message{RoutingKey: queue, Body: []byte("test_message")}
	if _, err := a.Publish(msg); err != nil {
		return messageError(err)
	}
	got, err := a.GetMessages(queue, 1, -1, broker.SettleAck)
	var e *amqp.Error
	switch {
	case errors.As(err, &e):
		return messageError(e)
	case err != nil:
		return err
	case len(got) == 0:
		return c.respond(http.StatusServiceUnavailable, func(e *encoder) {
			obj(m("status", str("failed")), m("reason", str("the message did not arrive"))).Write(e, nil)
		})
	}
	return c.healthy()
}

// getClockHealth handles GET /api/health/checks/clock-skew.
func getClockHealth(c *call) error {
	c.s.nodes.Look(0)
	var found []value
	for _, n := range c.s.nodes.Nodes() {
		if n.Skew() != 0 {
			found = append(found, of(obj(m("name", str(n.Name)), m("clock_skew", integer(n.Skew().Milliseconds())))))
		}
	}
	if found == nil {
		return c.healthy()
	}
	return c.unhealthy("There are nodes with clock skew", m("nodes", list(found...)))
}
