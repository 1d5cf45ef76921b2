// Package mqtt tests MQTT on real nodes, with a client that writes and reads single packets.
// test/compat/clients runs the tests of real clients.
package mqtt
