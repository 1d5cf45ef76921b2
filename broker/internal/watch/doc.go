// Package watch tells connections of events that concern them, without a visit to all others.
package watch
