package alerts

import (
	"encoding/json"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"

	"amqpd/test/internal/certs"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// unreported says why a setting that looks like a limit or a certificate is not in GET /api/limit-use.
var unreported = map[string]string{
	"frame-max": isASize, "stream-frame-max": isASize, "max-message-size": isASize, "http-max-body-size": isASize,
	"mqtt-max-connect-size": isASize, "mqtt-max-packet-size": isASize, "mqtt-max-filter-levels": isASize, "stomp-max-frame-size": isASize,

	"mqtt-max-session-expiry": "it is a time",
	"mqtt-max-topic-aliases":  "clients are told it, and reuse their aliases",
	"default-vhost-limits":    "it sets the limits of virtual hosts, which report",
	"definitions-tls-cert":    "it is used only during a start",
}

const isASize = "it limits the size of one thing, and cannot fill up"

// Whoever adds a limit or a certificate to the settings must make it report here, or say why it does not.
func TestLimits_EverySettingIsDecided(t *testing.T) {
	t.Parallel()
	pem := certs.Loopback(t).File
	flags := []string{
		"--max-connections=50", "--max-channels=50", "--max-consumers-per-channel=2", "--max-vhosts=50", "--max-queues=50", "--max-exchanges=50",
		`--parameter-limits={"shovel":5}`, `--link-tls={"certfile":"` + pem + `"}`,
	}
	for name := range strings.FieldsSeq("web-amqp web-mqtt web-stomp mqtt stomp stream http https metrics metrics-tls") {
		flags = append(flags, "--"+name+"-max-connections=50")
	}
	for name := range strings.FieldsSeq("amqps https mqtt metrics-tls web-amqp-tls web-mqtt-tls web-stomp-tls") {
		flags = append(flags, "--"+name+"-listen=127.0.0.1:0")
	}
	for group := range strings.FieldsSeq("tls http-tls metrics-tls web-amqp-tls web-mqtt-tls web-stomp-tls cluster-tls") {
		flags = append(flags, "--"+group+"-cert="+pem, "--"+group+"-key="+pem)
	}
	n := amqpd.StartCluster(t, 1, flags...).Nodes[0]
	n.Retain("/", map[string]string{"topic": "body"})
	n.DeclareQueues([]string{"q"})
	ch := n.Channel()
	for range 2 {
		_, err := ch.Consume("q", "", false, false, false, false, nil)
		must.OK(t, err)
	}
	conn, err := amqp10.Dial(t.Context(), "amqp://guest:guest@"+n.Addr, nil)
	must.OK(t, err)
	defer conn.Close()
	session, err := conn.NewSession(t.Context(), nil)
	must.OK(t, err)
	_, err = session.NewSender(t.Context(), "/queues/q", nil)
	must.OK(t, err)

	port := regexp.MustCompile(`"protocol":"mqtt",[^}]*"port":(\d+)`).FindSubmatch(n.Ask("GET", "/api/overview", ""))[1]
	device, err := net.Dial("tcp", "127.0.0.1:"+string(port))
	must.OK(t, err)
	defer device.Close()
	const connect, subscribe = "\x10\x1b\x00\x04MQTT\x04\xc2\x00\x00\x00\x01d\x00\x05guest\x00\x05guest", "\x82\x06\x00\x01\x00\x01t\x00"
	_, err = device.Write([]byte(connect + subscribe))
	must.OK(t, err)
	n.Shows("/api/limit-use", `"subscriptions","used":1,`)

	var settings []struct{ Name string }
	must.OK(t, json.Unmarshal(n.Ask("GET", "/api/settings", ""), &settings))
	looksLikeALimit := regexp.MustCompile(`max|limit|quota|-cert$`)
	for _, s := range settings {
		if looksLikeALimit.MatchString(s.Name) && unreported[s.Name] == "" {
			n.Shows("/api/limit-use", `"limit":"`+s.Name+`"`)
		}
	}
	n.Shows("/api/limit-use", `"max-open-files"`, `"amqp_client.ssl_options.certfile"`, `"links","used":1,"max":256`,
		`"consumers","used":2,"max":2,"near":true,"largest_user":"User “guest” has all of them, from 127`)
}
