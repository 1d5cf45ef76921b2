// Package refuse words the errors with which a client is refused a declare or another change of definitions. Codes
// and texts are those of RabbitMQ, because clients match them.
package refuse
