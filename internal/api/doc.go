// Package api has the small types and rules that a node and its commands must both know: the phrases that identify errors
// of the HTTP API, the record of a closed cluster, the plan of a transfer, and the names of private queues.
//
// The packages below it have the larger subjects that both sides share, such as the HTTP client and the format of archives.
package api
