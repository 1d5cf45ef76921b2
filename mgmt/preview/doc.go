// Package preview says what a change of policies, queue arguments or definitions would do, before it is made. The console
// and the commands only show its answer, and have no rules of their own.
//
//	command ─► broker.Trial ─► Of ─► Preview ─► Warnings, Notes   sentences for a person    words.go, loss_words.go, links.go
//	           a scratch copy         │          Entries           a page of the details     entry.go
//	                                  │          StartedLinks      shovels and federation    links.go, shovels.go
//	                                  └────────► Fixes             better policies           fixes.go, fixes_hidden.go
//	transfer ─► broker.Agent.TryTransfer ─► OfTransfer             destinations and losses   transfer.go
//
// The package decides nothing about policies itself. A [broker.Trial] matches, resolves and places each queue with the
// broker's own code, and [importplan.Risks] judges what costs messages. This package compares the outcomes before
// and after, counts them and explains them. Each fix is tried in the same way before it is offered.
//
// A preview is true for the moment at which it is made. It does not foresee later publishes or declarations.
package preview
