// Package binnotes reads the bin for commands, and tells a person what it has kept.
//
// A request that removes messages has RabbitMQ's response, which has no place for the ID of a removal. So a command lists the bin
// before and after its change, and reports what is new. That also covers a change that removes from many queues, such as a
// policy. A broker without a bin does not know the route, and then the command says nothing.
package binnotes
