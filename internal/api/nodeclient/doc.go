// Package nodeclient finds a running node and calls its management API. The commands of package ctl and
// of internal/cli share it, so that they take the same flags and variables to mean the same node.
//
// Choose (choose.go) turns flags, variables and saved contexts (contexts.go) into a Target, and Target.Find connects to it.
// A node is reached in one of three ways, which all carry the same HTTP requests:
//
//	socket.go   the socket in the node's data directory, for root and the node's user
//	cookie.go   the cluster port, with the cluster's secret
//	remote.go   a URL of the management API, as the user in that URL
//
// A URL may lead through a proxy, whose own answers must never be taken for the node's (proxy.go).
// A node whose data directory is in none of the usual places announces it under the node's name (announce.go).
package nodeclient
