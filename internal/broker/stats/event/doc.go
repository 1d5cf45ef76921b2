// Package event builds the headers of the messages that the broker publishes about itself, on the event exchange
// and the trace exchange. The broker decides whether anyone listens, and publishes them.
package event
