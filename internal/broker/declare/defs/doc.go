// Package defs has what the broker derives from the definitions and their commands alone: their form in the Raft
// log, the checks of a command before it is proposed, its audit entry, and the users for package auth.
//
// Unlike the rules of package meta, a check may depend on the settings and the release of one node.
package defs
