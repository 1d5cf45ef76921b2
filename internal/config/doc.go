// Package config holds the table of settings. It loads a Config from the sources, checks it, and keeps track
// of changes while the node runs.
//
// Terms:
//
//	setting     one row of the table in settings.go: a key with its flag,
//	            environment variable, default and parser
//	source      where a value comes from. In order of precedence: flag, AMQPD_
//	            variable, RabbitMQ's variables and files, settings file, default
//	unused key  a key of RabbitMQ's configuration that no setting uses
//
// Every value passes through its text form. Package rabbitconf produces that text from RabbitMQ's keys, package
// parse turns it into a value, and package login builds the login backends from their options.
package config
