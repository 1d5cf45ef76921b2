// Package login builds the chains of login backends, the console's login at an identity provider and the TLS
// options of links. Their options keep RabbitMQ's names, and are checked only for a backend that is used.
package login
