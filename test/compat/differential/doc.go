// Package differential plays seeded random programs on two brokers, step by step, and compares what their clients see.
// CI compares one node with three, and with the last release. `make long NAME=differential` compares with RabbitMQ.
//
//	operations_test.go  the table of operations, from which programs are drawn
//	known_test.go       the differences that the manual lists, and how programs avoid them
//	session_test.go     the clients of one program on one broker, and what they have seen
//	compare_test.go     playing in step, restarts, and shrinking
//
// TEST_SEED is the first seed, and DIFFER_PROGRAMS their number. A difference is printed as a short program.
// One that a replay does not show again is a race that AMQP leaves open: it is logged, and the test fails if there are many.
//
// Backlog programs (backlog_*test.go) do not let the broker rest between steps. They turn a backlog into dead letters, and
// remove their route or stop the node as soon as an answer says that they have left. Each program knows its right answers.
// CI plays them with a tiny, the real and a huge budget (queue/step.go), and `make long NAME=differential-backlogs` on RabbitMQ too.
package differential
