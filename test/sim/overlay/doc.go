// Package overlay writes the edited copies of Go's runtime, its library and amqpd from which the simulator is
// compiled, for go's flag -overlay. No other binary contains them.
//
// testing/synctest provides simulated time. The edits add what it lacks: a seeded scheduler, processes that can be
// frozen and have wall clocks of their own, and a replaceable network and file system. edits.go lists them, and
// testdata has the files that are added. An edit whose place has moved, as after a new Go release, is an error.
package overlay
