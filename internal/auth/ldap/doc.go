// Package ldap logs users in by binding to a directory, and reads their rights from it with the queries of
// RabbitMQ's rabbitmq_auth_backend_ldap.
package ldap
