// Package migrate tests amqpd migrate from outside: it interrupts the command in every way, lets it go on, and
// then looks at every message on both nodes.
//
// The source is an amqpd of the test's own. MIGRATE_FROM=amqp://guest:guest@host:5672 and
// MIGRATE_FROM_HTTP=http://guest:guest@host:15672 name a RabbitMQ instead. It has to be one for the test
// alone, because the command takes all its messages. MIGRATE_ROUNDS is the number of cases of the property test;
// MIGRATE_QUEUES and MIGRATE_MESSAGES size the long run.
package migrate
