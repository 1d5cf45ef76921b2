// Package connindex indexes a node's connections for the management API: by name, in the order of its lists, and by the queues
// that they use. So a request costs time in proportion to its answer, and not to the number of connections.
//
// The type parameter C is the broker's connection. All locks of the package are leaves.
package connindex
