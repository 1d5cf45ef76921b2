// Package network simulates TCP and UDP between hosts, with delays, limited bandwidth, cut links and power cuts.
//
// It has no locks, because the simulator runs one goroutine at a time and switches only where one blocks or unlocks.
package network
