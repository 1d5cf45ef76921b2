// Package recovery follows the procedures of docs/run/recovery.md and docs/run/maintenance.md twice, or on the wrong node.
// It has those that the simulator cannot run, because they need a node's directory or a further machine.
package recovery
