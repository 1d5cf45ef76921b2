// Package refusal counts the errors and refusals that clients get.
//
//	codec ─► Report ─► the broker's connection ─┬─► Table.Add ─► Rows ─► other nodes, the API, findings
//	          listeners, logins, the HTTP API ──┘
//
// The code that sends an error describes it as a [Refusal], with a [Reason] that is the same in all protocols. Each
// node has one [Table], which is bounded and keeps no secrets. A [Row] remembers in which seconds and minutes its
// refusals came, so rows can be added up, across names and nodes, without making one burst look like a repetition.
//
// The [Traits] of a reason also tell the codecs how much to end, and whether the client should return.
package refusal
