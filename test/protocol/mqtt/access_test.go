package mqtt

import (
	"net/http"
	"strings"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func addUser(n *node.Node, name, vhost, permissions string) {
	n.Ask(http.MethodPut, "/api/users/"+name, `{"password":"secret","tags":""}`)
	n.Ask(http.MethodPut, "/api/permissions/"+vhost+"/"+name, permissions)
}

const everything = `{"configure":".*","write":".*","read":".*"}`

func TestLogin(t *testing.T) {
	t.Parallel()
	n, address := start(t, "--mqtt-allow-anonymous=false")
	n.Ask(http.MethodPut, "/api/vhosts/other", "")
	addUser(n, "ann", "other", everything)
	for _, c := range []struct {
		user, password string
		old, v5        int
	}{
		{"", "", 4, 0x86}, {"guest", "wrong", 4, 0x86}, {"ann", "secret", 5, 0x87}, {"missing:ann", "secret", 4, 0x86},
		{"other:ann", "secret", 0, 0},
	} {
		same(t, c.user, refusal(t, address, hello{version: 4, id: "c", user: c.user, password: c.password}), c.old)
		same(t, c.user, refusal(t, address, hello{id: "c", user: c.user, password: c.password}), c.v5)
	}

	// Each virtual host has its own client IDs and retained messages.
	guest := dial(t, address, hello{id: "c", user: "guest", password: "guest"})
	guest.publish(message{topic: "t", qos: 1, retain: true, payload: "m"})
	_, port, _ := strings.Cut(address, ":")
	n.Ask(http.MethodPut, "/api/global-parameters/mqtt_port_to_vhost_mapping", `{"value":{"`+port+`":"other"}}`)
	dial(t, address, hello{id: "c", user: "ann", password: "secret"}).subscribe("#", 0).quiet()
	guest.quiet()

	n.Ask(http.MethodPut, "/api/vhost-limits/other/max-connections", `{"value":0}`)
	same(t, "over the limit", refusal(t, address, hello{id: "d", user: "ann", password: "secret"}), 0x97)
}

func TestTopicPermissions(t *testing.T) {
	t.Parallel()
	for _, stays := range []bool{false, true} {
		n, address := start(t, "--mqtt-disconnect-on-unauthorized="+map[bool]string{false: "true", true: "false"}[stays])
		addUser(n, "device", "%2F", everything)
		n.Ask(http.MethodPut, "/api/topic-permissions/%2F/device", `{"exchange":"amq.topic","write":"^{client_id}\\.","read":"^{client_id}\\."}`)
		watcher := dial(t, address, hello{id: "watcher"}).subscribe("#", 1)
		h := hello{id: "d1", user: "device", password: "secret", will: &message{topic: "d2/will", retain: true, payload: "forged"}}
		for qos := range 3 {
			c := dial(t, address, h).subscribe("d1/in", qos)
			c.publish(message{topic: "d1/out", qos: qos, payload: "allowed"})
			watcher.receive("allowed")
			c.send(c.packetOf(message{topic: "d2/out", qos: qos, retain: qos == 1, payload: "forged"}))
			if !stays {
				c.ends(0x87)
				c = dial(t, address, h)
			} else if qos > 0 {
				c.expect([]int{1: puback, 2: pubrec}[qos], uint16(1), 0x87)
			}
			same(t, "another's topic", c.ask("d2/#", qos), 0x87)
			if stays {
				same(t, "through a group", c.ask("$share/g/d2/#", qos), 0x87)
				c.publish(message{topic: "d1/out", qos: qos, payload: "goes on"})
				watcher.receive("goes on")
				c.bye()
			} else {
				c.ends(0x87)
			}
		}
		watcher.subscribe("d2/#", 0).quiet()

		// A session's filters are checked for each user that resumes it.
		dial(t, address, hello{id: "d1", expiry: 60}).subscribe("d1/a", 1).subscribe("secret/#", 1).subscribe("d1/b", 1).bye()
		h.resume = true
		same(t, "resuming", refusal(t, address, h), 0x87)
	}
}

func TestPermissionsWrittenForRabbitMQ(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	addUser(n, "u", "%2F", `{"configure":"^mqtt-subscription-cqos[01]$","write":".*","read":".*"}`)
	same(t, "granted QoS", dial(t, address, hello{id: "c", user: "u", password: "secret"}).ask("t", 2), 1)
	same(t, "another queue", dial(t, address, hello{id: "d", user: "u", password: "secret"}).ask("t", 0), 0x87)
}

func TestWillAtTheChannelLimit(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	addUser(n, "u", "%2F", everything)
	n.Ask(http.MethodPut, "/api/user-limits/u/max-channels", `{"value":1}`)
	watcher := dial(t, address, hello{id: "watcher"}).subscribe("will", 1)
	c := dial(t, address, hello{id: "c", user: "u", password: "secret", will: &message{topic: "will", qos: 1, retain: true, payload: "gone"}})
	c.publish(message{topic: "t", qos: 1})
	c.send(c.packetOf(message{topic: "t", qos: 2}))
	c.ends(0x97)
	watcher.receive("gone")
	same(t, "retained", watcher.subscribe("will", 1).receive("gone").retain, true)
}

// A bad packet ends its own connection with the reason, and no other.
func TestBadPackets(t *testing.T) {
	t.Parallel()
	_, address := start(t, "--mqtt-max-packet-size", "1000")
	bystander := dial(t, address, hello{id: "bystander"})
	none := props{}
	for name, c := range map[string]struct {
		packet []byte
		reason int
	}{
		"reserved type":         {packet(0x00), 0x81},
		"a server's packet":     {packet(suback, uint16(1)), 0x81},
		"wrong flags":           {packet(0x80, uint16(1), none, "t", 0), 0x81},
		"length of five bytes":  {[]byte{publish, 0xFF, 0xFF, 0xFF, 0xFF, 1}, 0x81},
		"too large":             {[]byte{publish, 0xFF, 0x7F}, 0x95},
		"second CONNECT":        {hello{id: "c"}.packet(), 0x82},
		"QoS 3":                 {packet(publish|6, "t", uint16(1), none), 0x81},
		"packet ID 0":           {packet(publish|2, "t", uint16(0), none), 0x82},
		"wildcard in a topic":   {packet(publish, "a/+", none), 0x90},
		"empty topic":           {packet(publish, "", none), 0x90},
		"topic is not UTF-8":    {packet(publish, "\xff", none), 0x81},
		"topic has U+0000":      {packet(publish, "a\x00", none), 0x81},
		"short topic":           {packet(publish, uint16(50)), 0x81},
		"unknown property":      {packet(publish, "t", props{0x7F, 1}), 0x81},
		"property twice":        {packet(publish, "t", props{0x01, 1, 0x01, 1}), 0x82},
		"alias out of range":    {packet(publish, "t", props{0x23, uint16(17)}), 0x94},
		"unknown alias":         {packet(publish, "", props{0x23, uint16(1)}), 0x82},
		"no filter":             {packet(subscribe, uint16(1), none), 0x82},
		"reserved options":      {packet(subscribe, uint16(1), none, "t", 0x40), 0x81},
		"shared with No Local":  {packet(subscribe, uint16(1), none, "$share/g/t", 4), 0x82},
		"subscription ID 0":     {packet(subscribe, uint16(1), props{0x0B, 0}, "t", 0), 0x82},
		"acknowledgement short": {packet(puback, 1), 0x81},
	} {
		t.Run(name, func(t *testing.T) {
			client := dial(t, address, hello{id: name})
			client.send(c.packet)
			client.expect(disconnect, c.reason)
		})
	}
	for _, first := range [][]byte{[]byte("GET / HTTP/1.1\r\n"), packet(pingreq), {connect, 0xFF, 0xFF, 0x7F}, packet(connect, "AMQP", 4)} {
		c := dialRaw(t, address)
		c.send(first)
		c.ends(0)
	}
	same(t, "version 6", refusal(t, address, hello{version: 6}), 1)
	same(t, "no ID for a persistent session", refusal(t, address, hello{version: 4, resume: true}), 2)
	same(t, "extended authentication", refusal(t, address, hello{props: props{0x15, "SCRAM-SHA-1"}}), 0x8C)
	bystander.quiet()
}

func TestOperatorSeesAndClosesConnections(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	c := dial(t, address, hello{id: "lamp"})
	var list []struct {
		Name, Protocol string
		Properties     map[string]any `json:"client_properties"`
	}
	must.Eventually(t, "the connection", func() bool {
		get(t, n, "/api/connections", &list)
		return len(list) == 1
	})
	same(t, "protocol", list[0].Protocol, "MQTT 5-0")
	same(t, "client ID", list[0].Properties["client_id"], any("lamp"))
	if metrics := string(node.Ask(t, n.Metrics, http.MethodGet, "/metrics", "")); !strings.Contains(metrics, `amqpd_connections{protocol="MQTT 5-0"} 1`) {
		t.Error("the metrics do not count the connection")
	}
	n.Ask(http.MethodDelete, "/api/connections/"+strings.ReplaceAll(list[0].Name, " ", "%20"), "")
	c.ends(0x98)
	c = dial(t, address, hello{})
	n.Stop()
	c.ends(0x8B)
}
