// Package rabbitconf finds a RabbitMQ node's configuration in its files and environment variables, and translates
// the keys into the text of amqpd's settings. Package rabbitmq knows the syntax of those files.
//
// A translation gets the entries that match a setting's keys, of which there is at least one. It returns the
// text, and whether the entries set the setting at all.
package rabbitconf
