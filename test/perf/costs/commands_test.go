package costs

import (
	"bytes"
	"fmt"
	"os/exec"
	"strconv"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// For apply, an operation is a queue with its binding. For the other commands, it is a message.

func apply(s *site) float64 {
	file := s.json(topology(s.size))
	cost := s.once(s.size, func() { s.inVhost(file, "apply", "-", "--name=shop", "--yes") })
	s.awaitDepth(fmt.Sprint("q", s.size-1), 0)
	return cost
}

func applyAgain(s *site) float64 {
	apply(s)
	return apply(s)
}

// printBacklog measures a command that prints a line for each message of the queue "q".
func printBacklog(s *site, arguments ...string) float64 {
	s.backlog("q")
	return s.once(s.size, func() { must.Equal(s.t, bytes.Count(s.inVhost(nil, arguments...), []byte("\n")), s.size) })
}

func peekAll(s *site) float64 { return printBacklog(s, "queue", "peek", "q", "--all", "--json") }

func consumeAll(s *site) float64 {
	return printBacklog(s, "consume", "q", "--json", "--count", strconv.Itoa(s.size))
}

// transfer measures a command that brings all messages into the queue "work".
func transfer(s *site, arguments ...string) float64 {
	cost := s.once(s.size, func() { s.inVhost(nil, append(arguments, "--yes")...) })
	s.awaitDepth("work", s.size)
	return cost
}

// fillDeadLetters leaves dead letters of the empty queue "work" in the queue "dead".
func fillDeadLetters(s *site) {
	s.declare("dead", nil)
	s.declare("work", amqp.Table{"x-max-length": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	s.fill("work", s.size)
	s.awaitDepth("dead", s.size)
	_, err := s.home.QueueDelete("work", false, false, false)
	must.OK(s.t, err)
	s.declare("work", nil)
}

func redrive(s *site) float64 {
	fillDeadLetters(s)
	return transfer(s, "queue", "redrive", "dead")
}

func moveLetters(s *site) float64 {
	fillDeadLetters(s)
	return transfer(s, "queue", "move", "dead", "work")
}

func moveBacklog(s *site) float64 {
	s.backlog("parked")
	s.declare("work", nil)
	return transfer(s, "queue", "move", "parked", "work")
}

// The CPU time of a command includes that of the shells that the command has waited for.
func consumeWithCommand(s *site) float64 {
	s.backlog("q")
	cost := s.once(s.size, func() {
		s.inVhost(nil, "consume", "q", "--exec", "/bin/cat >/dev/null", "--count", strconv.Itoa(s.size))
	})
	s.awaitDepth("q", 0)
	return cost
}

// shellAlone runs the same command from a shell's loop, with no broker.
func shellAlone(s *site) float64 {
	return s.once(s.size, func() {
		loop := exec.Command("sh", "-c", fmt.Sprintf(`for i in $(seq %d); do sh -c '/bin/cat >/dev/null'; done`, s.size))
		must.OK(s.t, loop.Run())
		s.commands += loop.ProcessState.UserTime() + loop.ProcessState.SystemTime()
	})
}
