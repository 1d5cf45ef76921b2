// Package statekinds runs every kind of state in internal/api/statekinds through backup and restore, rollback, migration,
// drain, the removal of a node, and a held upgrade and its way back.
// Traffic goes on meanwhile, and a ledger accounts for it.
package statekinds
