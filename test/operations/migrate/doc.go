// Package migrate tests amqpd migrate as a black box. It interrupts the command in many ways, resumes
// it, and then checks every message on both nodes.
//
// By default the source is an amqpd that the test starts. To use RabbitMQ instead, set
// MIGRATE_FROM=amqp://guest:guest@host:5672 and MIGRATE_FROM_HTTP=http://guest:guest@host:15672. That
// broker must be dedicated to the test, because the command takes all its messages.
//
// The tests of the way back take their RabbitMQ from MIGRATE_TO and MIGRATE_TO_HTTP in the same way. It needs
// max_message_size = 1048576. TestRoundTrip goes from MIGRATE_FROM to as many amqpd nodes as that has, and on to
// MIGRATE_TO or else back, with MIGRATE_KILLS kills each way. TEST_SEED chooses its random queues.
//
// MIGRATE_ROUNDS is the number of cases in the property test. MIGRATE_QUEUES and MIGRATE_MESSAGES set
// the size of the long run.
package migrate
