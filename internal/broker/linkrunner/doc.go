// Package linkrunner decides when and on which node each shovel and federation link runs.
//
// A link is a client that the node runs by itself. The Runner knows nothing of what it does: a
// LinkKind derives links from the definitions and runs them. In a cluster a link has one owner
// (owner.go), and publishes only while that has a lease.
//
// Package broker has aliases of the Link types, so their names, fields and methods are public.
package linkrunner
