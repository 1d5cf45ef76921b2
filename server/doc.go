// Package server runs a whole amqpd node inside a Go program: the broker, its listeners, the management API
// and the metrics. The command amqpd starts its node through it too.
//
// A node without a [Process] is a guest, of which a program may run any number. A guest listens on free ports
// of 127.0.0.1 and uses a temporary directory, unless its settings say otherwise. It takes no settings from the
// environment, leaves signals and the runtime's limits alone, and never exits the process. Its memory alarm
// measures the whole process.
//
// Startup proceeds in this order, and shutdown in reverse:
//
//	settings -> certificates -> logs -> memory limit -> data directory
//	         -> cluster -> alarms -> listeners
//
// One goroutine runs the node and handles signals, orders such as rabbitmqctl stop_app, and failures. The
// package contains no protocol or storage logic. It only constructs the lower layers and passes them their options.
package server
