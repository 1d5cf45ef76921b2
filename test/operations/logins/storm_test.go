package logins

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
)

// Minutes of hashes are waiting. Clients that leave free their sockets without a refusal, and a known user does not wait.
func TestStorm_WaitersLeaveWithTheirSockets(t *testing.T) {
	system.NeedsProc(t)
	t.Setenv("GOMAXPROCS", "2") // one hash at a time
	n := amqpd.Start(t, everyListener...)
	defer n.Kill()
	a, encode := addressesOf(t, n), base64.StdEncoding.EncodeToString
	const rounds, saltAndKey = 10_000_000, 48
	n.Ask("PUT", "/api/users/slow", `{"tags":"","password_hash":"`+encode(fields(uint32(rounds), make([]byte, saltAndKey)))+`"}`)
	request := func(user string) string {
		return fmt.Sprintf("PUT /api/vhosts/v HTTP/1.0\r\nAuthorization: Basic %s\r\nContent-Length: 2\r\n\r\n{}", encode([]byte(user+":"+rand.Text())))
	}
	send := func(protocol, login string) net.Conn {
		c := a.dial(t, protocol)
		_, err := io.WriteString(c, login)
		must.OK(t, err)
		return c
	}
	abandon := func(protocol, login string) string {
		c := send(protocol, login)
		must.OK(t, c.(*net.TCPConn).CloseWrite())
		answer, err := io.ReadAll(c)
		must.OK(t, err)
		return string(answer)
	}
	for range 100 {
		send("http", request("slow"))
	}
	must.Eventually(t, "a request waits and is dropped", func() bool { return strings.HasPrefix(abandon("http", request("u")), "HTTP/1.0 503") })

	connect := fields("MQTT", uint8(4), uint8(0xc2), uint16(0), "d1", "leaver", "p")
	for protocol, login := range map[string]string{
		"amqp":  string(amqp.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00leaver\x00p"}.Append([]byte("AMQP\x00\x00\x09\x01"), 0)),
		"mqtt":  string(fields(uint8(0x10), uint8(len(connect)), connect)),
		"stomp": "CONNECT\naccept-version:1.2\nhost:/\nlogin:leaver\npasscode:p\n\n\x00",
	} {
		if answer := abandon(protocol, login); answer != "" && protocol != "amqp" { // AMQP begins with the node's greeting
			t.Errorf("%s is answered with %q", protocol, answer)
		}
	}
	n.AwaitLog("the client has left")
	if strings.Contains(n.Log(), "login refused") {
		t.Errorf("a password was checked:\n%s", n.Log())
	}
	must.OK(t, n.Channel().Close())
}

// A sensor writes its login and a message, and closes without reading. The message is then in the node's read buffer, or,
// if it was sent later, in the socket.
func TestStorm_MessagesBehindAWaitingLoginArrive(t *testing.T) {
	system.NeedsProc(t)
	t.Setenv("GOMAXPROCS", "2") // one hash at a time
	n := amqpd.Start(t, everyListener...)
	defer n.Kill()
	a, encode := addressesOf(t, n), base64.StdEncoding.EncodeToString
	const rounds, saltAndKey = 1_000_000, 48
	n.Ask("PUT", "/api/users/slow", `{"tags":"","password_hash":"`+encode(fields(uint32(rounds), make([]byte, saltAndKey)))+`"}`)
	n.Ask("PUT", "/api/users/sensor", `{"tags":"","password":"p"}`)
	n.Ask("PUT", "/api/permissions/%2F/sensor", `{"configure":".*","write":".*","read":".*"}`)
	n.DeclareQueues([]string{"readings"})
	ch := n.Channel()
	must.OK(t, ch.QueueBind("readings", "#", "amq.topic", false, nil))
	deliveries, err := ch.Consume("readings", "", true, false, false, false, nil)
	must.OK(t, err)

	write := func(c net.Conn, data string) net.Conn {
		_, err := io.WriteString(c, data)
		must.OK(t, err)
		return c
	}
	stompLogin := func(user, password string) string {
		return "CONNECT\naccept-version:1.2\nhost:/\nlogin:" + user + "\npasscode:" + password + "\n\n\x00\n"
	}
	mqttLogin := func() string {
		connect := fields("MQTT", uint8(4), uint8(0xc2), uint16(0), rand.Text(), "sensor", "p")
		return string(fields(uint8(0x10), uint8(len(connect)), connect))
	}
	// A client that leaves with nothing behind its login is dropped. By then the node has looked for the earlier ones.
	awaitDrop := func() {
		c := write(a.dial(t, "stomp"), stompLogin("sensor", "p"))
		must.OK(t, c.(*net.TCPConn).CloseWrite())
		_, err := io.ReadAll(c)
		must.OK(t, err)
	}
	var ahead []net.Conn
	for range 50 {
		ahead = append(ahead, write(a.dial(t, "stomp"), stompLogin("slow", rand.Text())))
	}
	late := map[net.Conn]string{}
	for _, protocol := range []string{"mqtt", "http/web-mqtt", "stomp", "http/web-stomp"} {
		login, message := mqttLogin, "\x30\x04\x00\x01tm"
		if strings.HasSuffix(protocol, "stomp") {
			login, message = func() string { return stompLogin("sensor", "p") }, "SEND\ndestination:/topic/t\n\nm\x00"
		}
		must.OK(t, write(a.dial(t, protocol), login()+message).Close())
		late[write(a.dial(t, protocol), login())] = message
	}
	awaitDrop()
	for c, message := range late {
		must.OK(t, write(c, message).Close())
	}
	awaitDrop()
	for _, c := range ahead {
		must.OK(t, c.Close())
	}
	for range 2 * len(late) {
		receive(t, deliveries)
	}
}
