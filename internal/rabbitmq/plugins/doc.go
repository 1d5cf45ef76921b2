// Package plugins maps RabbitMQ's plugins to the settings and listeners that take their place.
package plugins
