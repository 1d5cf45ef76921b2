// Package importplan works out what an import of definitions would do to a broker, which may be a RabbitMQ. All its
// functions are pure: the caller reads the brokers and makes the import.
//
// [Make] compares each incoming object with the target's, and with the [Record] of what was last imported:
//
//	on the target       last import              action
//	missing             did not have it          add
//	missing             had it                   stays deleted
//	the same            any                      none
//	different           none, or the target's    update
//	different           something else           keeps the target's
//
// Nothing is ever deleted, and a queue or exchange that exists is redeclared only with Options.Purges. Messages and replicas
// can still be lost through policies, so the plan resolves the settings of every queue before and after, and lists such [Plan.Discards].
//
// [Risks] is the one function that judges what a change loses. Plans, the previews of the management API, migrations and
// transfers only put its answer into words, so a new way to lose a message needs a rule there and nowhere else.
//
// [KeepWinners] and [Unpin] adapt the policies of a source whose effect would otherwise differ on the target.
package importplan
