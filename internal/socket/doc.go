// Package socket has the operations on sockets that package net lacks: writes that do not block, also with TLS.
package socket
