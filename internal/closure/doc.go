// Package closure has the record of a cluster that is closed to clients. The cluster stores the record among its
// definitions, GET /api/closed returns it, and commands and findings explain it to the operator.
package closure
