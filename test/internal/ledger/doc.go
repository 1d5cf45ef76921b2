// Package ledger accounts for every message of a test: none that was confirmed may be lost, and none may be invented.
package ledger
