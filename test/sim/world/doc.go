// Package world is one run of the simulator: a cluster of whole nodes, their clients, and an operator.
//
// Three tables say what happens, and are the places to extend:
//
//	flows.go        a way of messages through the broker, with its clients
//	faults.go       something that goes wrong, or that an operator does
//	invariants.go   what must hold, and when
//
// plan.go turns a seed into rounds of faults, and world.go plays them.
//
// Nothing here has a lock. One goroutine runs at a time, and those of this package are interrupted only where they
// block. The functions of math/rand/v2 follow the seed.
package world
