// Package streams tests the stream protocol against real processes: on a cluster through a failover, and for its
// speed beside another broker. Its client writes pre-encoded frames, so it costs less than the broker.
package streams
