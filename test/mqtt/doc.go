// Package mqtt tests MQTT on real nodes, with a client that writes and reads single packets.
// test/suites runs the tests of real clients.
package mqtt
