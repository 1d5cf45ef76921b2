// Package bench tests amqpd bench against real nodes, and holds the measurements of whole nodes. By default each
// measurement runs briefly, to show that it works; its make target gives the figures.
//
//	rates_test.go         make rates, make rates-against; make bench, which writes the table of docs/reference/performance.md
//	serial_test.go        make serial-costs
//	fairness_test.go      make fairness
//	connections_test.go   make connections
//	floor_test.go         go test -bench Floor
package bench
