// Package amqp10 tests AMQP 1.0 against real nodes. Most tests write frames themselves, as JMS clients and faulty ones
// would, and run on a single node and through a cluster's node that does not have the queue. The ledger and the rates use
// Azure's Go client. The tests of other clients are in test/compat/clients.
package amqp10
