// Package soak runs three nodes under a steady, mixed load with churn, and checks that nothing is lost and that
// nothing grows. By default it runs for a few seconds and checks only the messages;
// `make soak` runs for 30 minutes.
//
//	flows_test.go    a publisher and a consumer for each kind of queue, and their ledger
//	churn_test.go    connections, channels, consumers, queues and bindings that come and go
//	gauges_test.go   what is measured, and the rule that tells a leak from noise
package soak
