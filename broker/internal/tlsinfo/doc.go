// Package tlsinfo describes a TLS session in the words of RabbitMQ's management API.
package tlsinfo
