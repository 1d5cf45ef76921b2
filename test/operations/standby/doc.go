// Package standby tests amqpd standby with real processes: its directory under faults, and the move between two sites.
package standby
