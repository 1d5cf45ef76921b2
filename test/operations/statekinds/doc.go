// Package statekinds runs every kind of state in internal/holdings through backup and restore, rollback, migration,
// drain and the removal of a node. Traffic goes on meanwhile, and a ledger accounts for it.
package statekinds
