package ctl

import (
	"fmt"
	"slices"
	"strings"
)

// pluginCommands are those of RabbitMQ's plugins for AMQP 1.0, MQTT and STOMP.
var pluginCommands = []command{
	{in: both, use: "list_amqp10_connections [<column> ...]", more: "[--verbose|-V]", maxArgs: anyNumber, run: amqp10ConnectionList.print, lists: &amqp10ConnectionList, doc: "List the AMQP 1.0 connections"},
	{in: both, use: "list_mqtt_connections [<column> ...]", more: "[--verbose|-V]", maxArgs: anyNumber, run: mqttConnectionList.print, lists: &mqttConnectionList, doc: "List the MQTT connections, also over WebSocket"},
	{in: both, use: "list_stomp_connections [<column> ...]", more: "[--verbose|-V]", maxArgs: anyNumber, run: stompConnectionList.print, lists: &stompConnectionList, doc: "List the STOMP connections, also over WebSocket"},
	{in: both, use: "list_web_mqtt_connections [<column> ...]", more: "[--verbose|-V]", maxArgs: anyNumber, run: webMQTTConnectionList.print, lists: &webMQTTConnectionList, doc: "List the MQTT connections over WebSocket"},
}

var (
	mqttConnectionList    = mqttListing("MQTT", "MQTT ", "Web MQTT ")
	webMQTTConnectionList = mqttListing("Web MQTT", "Web MQTT ")
)

var amqp10ConnectionList = listing{
	banner: "Listing AMQP 1.0 connections ...", defaults: []string{"pid"}, fetch: connectionsOf("AMQP 1", "Web AMQP 1"),
	columns: with(same("node"), connectionList.columns),
}

func mqttListing(title string, protocols ...string) listing {
	return listing{
		banner: "Listing " + title + " connections ...", defaults: []string{"client_id", "conn_name"}, fetch: connectionsOf(protocols...),
		columns: with(pluginConnectionColumns("recv_cnt", "recv_oct", "send_cnt", "send_oct", "send_pend"), map[string]column{
			"client_id": {source: "client_properties.client_id"}, "pid": {"name", pid},
		}),
		absent: []absentColumns{
			{"retainer_pid", noErlang},
			{"exchange", "rabbitmqctl environment shows the exchange of all MQTT connections"},
			{"ssl_login_name", "the column user has the name from the certificate"},
			{"awaiting_ack consumer_tags messages_unacknowledged prefetch", "list_consumers shows the deliveries to each session"},
			{"awaiting_seqno clean_sess message_id messages_unconfirmed unacked_pubs user_property will_msg", "the list of connections does not have the state of MQTT sessions"},
		},
	}
}

var stompConnectionList = listing{
	banner: "Listing STOMP connections ...", defaults: []string{"session_id", "conn_name"}, fetch: connectionsOf("STOMP ", "Web STOMP "),
	columns: with(pluginConnectionColumns("auth_mechanism"), map[string]column{
		"session_id": {source: "client_properties.session_id"}, "auth_login": {source: "user"}, "peer_addr": {source: "peer_host"},
		"version": {"protocol", func(_ *call, _ object, v any) any {
			_, version, _ := strings.Cut(fmt.Sprint(v), "STOMP ")
			return version
		}},
	}),
	absent: []absentColumns{{"channel", noErlang}, {"implicit_connect", "rabbitmqctl environment shows the settings of all STOMP connections"}},
}

// pluginConnectionColumns returns the columns that MQTT and STOMP share, and the given ones.
func pluginConnectionColumns(names ...string) map[string]column {
	names = append(names, "host", "peer_host", "peer_port", "port", "protocol", "ssl", "ssl_cipher", "ssl_hash", "ssl_key_exchange", "ssl_protocol", "user", "vhost")
	names = append(names, "channel_max", "channels", "frame_max")
	return with(same(names...), map[string]column{
		"conn_name": {source: "name"}, "connection_state": {source: "state"},
		"connection": {"name", pid}, "client_properties": {"client_properties", arguments},
	})
}

// connectionsOf returns a listing's fetch for the connections whose protocol begins with one of prefixes.
func connectionsOf(prefixes ...string) func(*call) ([]object, error) {
	return func(c *call) (list []object, err error) {
		err = c.get(path("connections"), &list)
		return slices.DeleteFunc(list, func(o object) bool {
			return !slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(fmt.Sprint(o["protocol"]), prefix) })
		}), err
	}
}
