// Package peer is this node among the others. It has what every part of the broker needs to work in a
// cluster: the node's identity, the definitions, leases, features, and services between nodes.
//
// A part offers a service with Answer, for one request and its reply, or with Node.Handle, for a
// connection with a format of its own. Other nodes reach it with Ask or Node.Dial. The names of
// services and features, and the field names of requests and replies, are the wire format.
//
// A single node always has a lease, and allows every feature unless it holds an upgrade (hold.go). It must not dial or
// offer a service.
package peer
