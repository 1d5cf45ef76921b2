package ctl

import (
	"fmt"
	"slices"
	"strings"
)

// pluginCommands are those of RabbitMQ's plugins for MQTT and STOMP.
var pluginCommands = []command{
	{in: both, use: "list_mqtt_connections [<column> ...]", maxArgs: anyNumber, run: mqttConnectionList.print, doc: "List the MQTT connections, also over WebSocket"},
	{in: both, use: "list_stomp_connections [<column> ...]", maxArgs: anyNumber, run: stompConnectionList.print, doc: "List the STOMP connections, also over WebSocket"},
	{in: both, use: "list_web_mqtt_connections [<column> ...]", maxArgs: anyNumber, run: webMQTTConnectionList.print, doc: "List the MQTT connections over WebSocket"},
}

var (
	mqttConnectionList    = mqttListing("MQTT", "MQTT ", "Web MQTT ")
	webMQTTConnectionList = mqttListing("Web MQTT", "Web MQTT ")
)

func mqttListing(title string, protocols ...string) listing {
	return listing{
		banner: "Listing " + title + " connections ...", defaults: []string{"client_id", "conn_name"}, fetch: connectionsOf(protocols...),
		columns: with(pluginConnectionColumns("recv_cnt", "recv_oct", "send_cnt", "send_oct", "send_pend"), map[string]column{
			"client_id": {source: "client_properties.client_id"}, "pid": {"name", pid},
		}),
	}
}

var stompConnectionList = listing{
	banner: "Listing STOMP connections ...", defaults: []string{"session_id", "conn_name"}, fetch: connectionsOf("STOMP ", "Web STOMP "),
	columns: with(pluginConnectionColumns("auth_mechanism", "channel_max", "channels", "frame_max"), map[string]column{
		"session_id": {source: "client_properties.session_id"}, "auth_login": {source: "user"}, "peer_addr": {source: "peer_host"},
		"connection": {"name", pid}, "client_properties": {"client_properties", arguments},
		"version": {"protocol", func(_ *call, _ object, v any) any {
			_, version, _ := strings.Cut(fmt.Sprint(v), "STOMP ")
			return version
		}},
	}),
}

// pluginConnectionColumns returns the columns that MQTT and STOMP share, and the given ones.
func pluginConnectionColumns(names ...string) map[string]column {
	names = append(names, "host", "peer_host", "peer_port", "port", "protocol", "ssl", "ssl_cipher", "ssl_hash", "ssl_key_exchange", "ssl_protocol", "user", "vhost")
	return with(same(names...), map[string]column{"conn_name": {source: "name"}, "connection_state": {source: "state"}})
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
