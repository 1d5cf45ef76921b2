package ctl

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"amqpd/internal/api/nodeclient"
)

// nodeStatus is a node as the management API reports it.
type nodeStatus struct {
	Name          string
	Running       bool
	PID           string `json:"os_pid"`
	Uptime        int64  // milliseconds
	Processors    int
	FilesUsed     int64    `json:"fd_used"`
	FilesTotal    int64    `json:"fd_total"`
	SocketsUsed   int64    `json:"sockets_used"`
	SocketsTotal  int64    `json:"sockets_total"`
	MemoryUsed    int64    `json:"mem_used"`
	MemoryLimit   int64    `json:"mem_limit"`
	MemoryAlarm   bool     `json:"mem_alarm"`
	DiskFree      int64    `json:"disk_free"`
	DiskFreeLimit int64    `json:"disk_free_limit"`
	DiskAlarm     bool     `json:"disk_free_alarm"`
	Plugins       []string `json:"enabled_plugins"`
	DataDir       string   `json:"db_dir"`
	NetTickTime   int      `json:"net_ticktime"`
	Damaged       int      `json:"damaged_files"`
	DamagedSize   int64    `json:"damaged_files_size"`
	Drained       bool     `json:"being_drained"`
	Version       string   `json:"amqpd_version"`
	Release       string   `json:"rabbitmq_version"`
	Partitions    []string // the nodes that it cannot reach
	Memory        map[string]any
}

// maintenance describes whether the node is drained.
func (n *nodeStatus) maintenance() string {
	if n.Drained {
		return "marked for maintenance"
	}
	return "not under maintenance"
}

// endpoint is an address that a node listens on.
type endpoint struct {
	Interface string `json:"interface"`
	Node      string `json:"node"`
	Port      int    `json:"port"`
	Protocol  string `json:"protocol"`
	Purpose   string `json:"purpose"`
}

// purposes describes each listener protocol.
var purposes = map[string]string{
	"amqp": "AMQP 0-9-1 and AMQP 1.0", "amqp/ssl": "AMQP 0-9-1 and AMQP 1.0 over TLS",
	"http/web-amqp": "AMQP 1.0 over WebSocket", "https/web-amqp": "AMQP 1.0 over WebSocket and TLS",
	"stream": "stream", "stream/ssl": "stream/ssl",
	"stomp": "STOMP", "stomp/ssl": "STOMP over TLS", "http/web-stomp": "STOMP over WebSocket", "https/web-stomp": "STOMP over WebSocket and TLS",
	"mqtt": "MQTT", "mqtt/ssl": "MQTT over TLS", "http/web-mqtt": "MQTT over WebSocket", "https/web-mqtt": "MQTT over WebSocket and TLS",
	"http": "HTTP API", "https": "HTTP API over TLS (HTTPS)",
	"http/prometheus": "Prometheus exporter API over HTTP", "clustering": "inter-node and CLI tool communication",
}

// String formats an endpoint for display.
func (e *endpoint) String() string {
	return fmt.Sprintf("Interface: %s, port: %d, protocol: %s, purpose: %s", e.Interface, e.Port, e.Protocol, e.Purpose)
}

// clusterOverview is the management API's overview of the cluster.
type clusterOverview struct {
	Cluster   string `json:"cluster_name"`
	Release   string `json:"rabbitmq_version"`
	Erlang    string `json:"erlang_version"`
	Full      string `json:"erlang_full_version"`
	Listeners []struct {
		Node, Protocol string
		Address        string `json:"ip_address"`
		Port           int
	}
	Totals struct{ Queues int } `json:"object_totals"`
}

// endpoints returns the listeners of one node, or of all if node is "".
func (o *clusterOverview) endpoints(node string) []endpoint {
	list := []endpoint{}
	for _, l := range o.Listeners {
		if node != "" && l.Node != node {
			continue
		}
		if strings.Contains(l.Address, ":") {
			l.Address = "[" + l.Address + "]"
		}
		list = append(list, endpoint{l.Address, l.Node, l.Port, l.Protocol, purposes[l.Protocol]})
	}
	slices.SortFunc(list, func(a, b endpoint) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Protocol, b.Protocol))
	})
	return list
}

// about fetches the target node's status and the cluster overview.
func (c *call) about() (n nodeStatus, o clusterOverview, err error) {
	if err = c.get(path("nodes", c.node.Node)+"?memory=true", &n); err == nil {
		err = c.get("/api/overview", &o)
	}
	return n, o, err
}

// sections prints the sections, separated by empty lines.
func (c *call) sections(parts []section) {
	for i, s := range parts {
		if i > 0 {
			fmt.Fprintln(c.Out)
		}
		if len(s.lines) == 0 {
			s.lines = []string{"(none)"}
		}
		fmt.Fprintf(c.Out, "%s\n\n%s\n", c.styled(c.Out, bold+s.title+noBold), strings.Join(s.lines, "\n"))
	}
}

// section is a titled part of the output.
type section struct {
	title string
	lines []string
}

// stringsOf returns the String of each value.
func stringsOf[T any, P interface {
	*T
	String() string
}](list []T) []string {
	lines := make([]string, len(list))
	for i := range list {
		lines[i] = P(&list[i]).String()
	}
	return lines
}

// unitFactors maps the values of --unit to bytes.
var unitFactors = map[string]float64{"bytes": 1, "mb": 1e6, "gb": 1e9}

// formatSize formats a size in the requested unit.
func (c *call) formatSize(n int64) string {
	unit := cmp.Or(strings.ToLower(c.text("unit")), "gb")
	if unit == "bytes" {
		return fmt.Sprintf("%d bytes", n)
	}
	text := strings.TrimRight(fmt.Sprintf("%.4f", float64(n)/unitFactors[unit]), "0")
	if strings.HasSuffix(text, ".") {
		text += "0"
	}
	return text + " " + unit
}

// checkUnit rejects an unknown --unit.
func (c *call) checkUnit() error {
	if unit := c.text("unit"); unit != "" && unitFactors[strings.ToLower(unit)] == 0 {
		return c.misused(`"unit '` + unit + `' is not supported. Please use one of: bytes, mb, gb"`)
	}
	return nil
}

// breakdown returns a node's memory categories, largest first.
func (c *call) breakdown(n *nodeStatus, separator string) (lines []string) {
	used := map[string]int64{}
	var sum int64
	for name, v := range n.Memory {
		if size, isNumber := v.(json.Number); isNumber {
			used[name], _ = size.Int64()
			sum += used[name]
		}
	}
	names := slices.SortedFunc(maps.Keys(used), func(a, b string) int { return cmp.Or(cmp.Compare(used[b], used[a]), cmp.Compare(a, b)) })
	for _, name := range names {
		share := 100 * float64(used[name]) / float64(max(sum, 1))
		lines = append(lines, fmt.Sprintf("%s: %s (%.2f%s%%)", name, c.formatSize(used[name]), share, separator))
	}
	return lines
}

// alarmsOf lists the active alarms of the given nodes.
func alarmsOf(nodes ...nodeStatus) (lines []string) {
	for _, n := range nodes {
		if n.MemoryAlarm {
			lines = append(lines, "Memory alarm on node "+n.Name)
		}
		if n.DiskAlarm {
			lines = append(lines, "Free disk space alarm on node "+n.Name)
		}
	}
	return lines
}

// status implements rabbitmqctl status.
func status(c *call) error {
	if err := c.checkUnit(); err != nil {
		return err
	}
	c.banner("Status of node %s ...", c.node.Node)
	n, o, err := c.about()
	if err != nil {
		return err
	}
	var vhosts []object
	if err := c.get("/api/vhosts?columns=name", &vhosts); err != nil {
		return err
	}
	clients, err := c.connections(func(one *connection) bool { return one.Node == n.Name })
	if err != nil {
		return err
	}
	watermark := "unknown"
	var setting struct{ Value string }
	if c.get(c.settings("memory-limit"), &setting) == nil {
		watermark = setting.Value
	}
	if c.structured() {
		return c.object(c.withUpgradeKey(object{
			"active_plugins": n.Plugins, "alarms": append([]string{}, alarmsOf(n)...), "config_files": []string{}, "data_directory": n.DataDir,
			"disk_free": n.DiskFree, "disk_free_limit": n.DiskFreeLimit, "erlang_version": o.Full,
			"file_descriptors":     object{"total_limit": n.FilesTotal, "total_used": n.FilesUsed, "sockets_limit": n.SocketsTotal, "sockets_used": n.SocketsUsed},
			"is_under_maintenance": n.Drained, "listeners": o.endpoints(n.Name), "log_files": []string{c.logFile()}, "memory": n.Memory, "net_ticktime": n.NetTickTime,
			"os": "Linux", "pid": json.Number(n.PID), "processes": object{"limit": 1 << 20, "used": 0}, "product_name": "", "product_version": "",
			"rabbitmq_version": o.Release, "release_series_support_status": "supported", "run_queue": 0,
			"totals": object{"virtual_host_count": len(vhosts), "connection_count": len(clients), "queue_count": o.Totals.Queues},
			"uptime": n.Uptime / 1000, "vm_memory_calculation_strategy": "rss", "vm_memory_high_watermark_limit": n.MemoryLimit,
			"vm_memory_high_watermark_setting": watermark,
		}))
	}
	c.sections(c.withUpgradeSection([]section{
		{"Runtime", []string{
			"OS PID: " + n.PID, "OS: Linux", fmt.Sprintf("Uptime (seconds): %d", n.Uptime/1000), fmt.Sprintf("Is under maintenance?: %t", n.Drained),
			"RabbitMQ version: " + o.Release, "RabbitMQ release series support status: supported", "Node name: " + n.Name, "Erlang configuration: " + o.Full,
		}},
		{"Plugins", append([]string{"Enabled plugins:", ""}, bullets(n.Plugins)...)},
		{"Data directory", c.dataDirectory(&n)},
		{"Config files", nil},
		{"Log file(s)", bullets([]string{c.logFile()})},
		{"Alarms", alarmsOf(n)},
		{"Memory", append([]string{"Total memory used: " + c.formatSize(n.MemoryUsed), "Calculation strategy: rss",
			"Memory high watermark setting: " + watermark + ", computed to: " + c.formatSize(n.MemoryLimit), ""}, c.breakdown(&n, " ")...)},
		{"File Descriptors", []string{fmt.Sprintf("Total: %d, limit: %d", n.FilesUsed, n.FilesTotal), fmt.Sprintf("Sockets: %d, limit: %d", n.SocketsUsed, n.SocketsTotal)}},
		{"Free Disk Space", []string{"Low free disk space watermark: " + c.formatSize(n.DiskFreeLimit), "Free disk space: " + c.formatSize(n.DiskFree)}},
		{"Totals", []string{fmt.Sprintf("Connection count: %d", len(clients)), fmt.Sprintf("Queue count: %d", o.Totals.Queues),
			fmt.Sprintf("Virtual host count: %d", len(vhosts))}},
		{"Listeners", stringsOf(o.endpoints(n.Name))},
	}))
	return nil
}

// dataDirectory describes the node's data directory and any damaged files in it.
func (c *call) dataDirectory(n *nodeStatus) []string {
	lines := []string{"Node data directory: " + n.DataDir}
	if n.Damaged > 0 {
		lines = append(lines, fmt.Sprintf("Damaged files that were set aside: %d, %s", n.Damaged, c.formatSize(n.DamagedSize)))
	}
	return lines
}

// bullets formats names as a bulleted list.
func bullets(names []string) []string {
	lines := make([]string, len(names))
	for i, name := range names {
		lines[i] = " * " + name
	}
	return lines
}

// structured reports whether the output is machine-readable.
func (c *call) structured() bool { return c.formatter == "json" || c.formatter == "erlang" }

// object prints one object in a machine-readable format.
func (c *call) object(o object) error {
	if c.formatter == "erlang" {
		_, err := fmt.Fprintln(c.Out, erlang(asTerm(o)))
		return err
	}
	var b bytes.Buffer
	writeJSON(&b, o)
	_, err := fmt.Fprintln(c.Out, b.String())
	return err
}

// clusterStatus implements rabbitmqctl cluster_status.
func clusterStatus(c *call) error {
	c.banner("Cluster status of node %s ...", c.node.Node)
	var o clusterOverview
	if err := c.get("/api/overview", &o); err != nil {
		return err
	}
	var nodes []nodeStatus
	if err := c.get("/api/nodes", &nodes); err != nil {
		return err
	}
	var names, up []string
	maintenance, partitions := map[string]string{}, map[string][]string{}
	var cut, versions []string
	releases := map[string]object{}
	for _, n := range nodes {
		names = append(names, n.Name)
		if len(n.Partitions) > 0 {
			partitions[n.Name] = n.Partitions
			cut = append(cut, "Node "+n.Name+" cannot communicate with "+strings.Join(n.Partitions, ", "))
		}
		if n.Running {
			up = append(up, n.Name)
			maintenance[n.Name] = n.maintenance()
			release, own := cmp.Or(n.Release, o.Release), cmp.Or(n.Version, "unknown") // a node may not have answered
			releases[n.Name] = object{"rabbitmq_name": "RabbitMQ", "rabbitmq_version": release, "erlang_version": o.Erlang, "amqpd_version": own}
			versions = append(versions, n.Name+": RabbitMQ "+release+" on Erlang "+o.Erlang+" (amqpd "+own+")")
		}
	}
	var flags []object
	if err := c.get("/api/feature-flags", &flags); err != nil {
		return err
	}
	if c.structured() {
		listeners := map[string][]endpoint{}
		for _, name := range up {
			listeners[name] = o.endpoints(name)
		}
		all := object{
			"alarms": append([]string{}, alarmsOf(nodes...)...), "cluster_name": o.Cluster, "disk_nodes": atoms(names), "ram_nodes": []string{}, "running_nodes": atoms(up),
			"maintenance_status": maintenance, "partitions": partitions, "listeners": listeners, "versions": releases, "feature_flags": flags,
		}
		if c.formatter == "erlang" { // scripts look for the nodes here
			all["nodes"] = object{"disc": atoms(names)}
		}
		return c.object(c.withUpgradeKey(all))
	}
	var maintained []string
	for _, name := range up {
		maintained = append(maintained, "Node: "+name+", status: "+maintenance[name])
	}
	listeners := o.endpoints("")
	lines := make([]string, len(listeners))
	for i := range listeners {
		lines[i] = "Node: " + listeners[i].Node + ", i" + strings.TrimPrefix(listeners[i].String(), "I")
	}
	states := make([]string, len(flags))
	for i, f := range flags {
		states[i] = fmt.Sprintf("Flag: %s, state: %s", f["name"], f["state"])
	}
	c.sections(c.withUpgradeSection([]section{
		{"Basics", []string{"Cluster name: " + o.Cluster}}, {"Disk Nodes", names}, {"Running Nodes", up}, {"Versions", versions},
		{"Maintenance status", maintained}, {"Alarms", alarmsOf(nodes...)}, {"Network Partitions", cut}, {"Listeners", lines}, {"Feature flags", states},
	}))
	if down := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(up, name) }); len(down) > 0 {
		c.remark("Not running: %s. amqpd node list shows the state of each node.", strings.Join(down, ", "))
	}
	return nil
}

// listeners implements rabbitmq-diagnostics listeners.
func listeners(c *call) error {
	c.banner("Asking node %s to report its protocol listeners ...", c.node.Node)
	var o clusterOverview
	if err := c.get("/api/overview", &o); err != nil {
		return err
	}
	list := o.endpoints(c.node.Node)
	if c.structured() {
		return c.object(object{"listeners": list, "node": c.node.Node, "result": "ok"})
	}
	fmt.Fprintln(c.Out, strings.Join(stringsOf(list), "\n"))
	return nil
}

// memoryBreakdown implements rabbitmq-diagnostics memory_breakdown.
func memoryBreakdown(c *call) error {
	if err := c.checkUnit(); err != nil {
		return err
	}
	c.banner("Reporting memory breakdown on node %s...", c.node.Node)
	n, _, err := c.about()
	if err != nil {
		return err
	}
	if c.structured() {
		return c.object(n.Memory)
	}
	fmt.Fprintln(c.Out, strings.Join(c.breakdown(&n, ""), "\n")+"\n")
	return nil
}

// serverVersion implements rabbitmq-diagnostics server_version.
func serverVersion(c *call) error {
	c.banner("Asking node %s for its RabbitMQ version...", c.node.Node)
	return c.printOverview(func(o *clusterOverview) string { return o.Release })
}

// erlangVersion implements rabbitmq-diagnostics erlang_version.
func erlangVersion(c *call) error {
	c.banner("Asking node %s for its Erlang/OTP version...", c.node.Node)
	return c.printOverview(c.erlangOf)
}

// erlangVersionUnreached implements erlang_version --offline.
func erlangVersionUnreached(c *call, err error) error {
	if !c.flag("offline") {
		return err
	}
	c.node = &node{new(nodeclient.Client)}
	return c.printOverview(c.erlangOf)
}

// erlangOf returns the Erlang version in the form that was asked for.
func (c *call) erlangOf(o *clusterOverview) string {
	if c.flag("details") && o.Full != "" {
		return o.Full
	}
	return "Erlang/OTP " + o.Erlang
}

// erlangRelease is the version that the management API reports. It is used while the broker is
// stopped.
const erlangRelease = "25.2.3"

// printOverview prints one field of the cluster overview.
func (c *call) printOverview(what func(*clusterOverview) string) error {
	o := clusterOverview{Release: c.rabbitMQVersion(), Erlang: erlangRelease}
	if c.node.Running {
		if err := c.get("/api/overview", &o); err != nil {
			return err
		}
	}
	if c.formatter == "json" {
		return c.object(object{"result": "ok", "value": what(&o)})
	}
	return c.say("%s", what(&o))
}

// logLocation implements rabbitmq-diagnostics log_location.
func logLocation(c *call) error {
	c.banner("Log file location(s) on node %s ...", c.node.Node)
	return c.say("%s", c.logFile())
}

// logFile returns the destination of the node's log.
func (c *call) logFile() string {
	list, _ := c.settingValues() // a remote node may refuse this
	for _, setting := range list {
		if setting.Name == "log-file" && setting.Value != "" {
			return setting.Value
		}
	}
	return "<stderr>"
}
