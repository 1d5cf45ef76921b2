// Package proxy accepts connections from a load balancer that sends the client's address in a PROXY header.
package proxy
