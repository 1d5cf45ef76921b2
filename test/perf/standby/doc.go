// Package standby measures a standby: the age of its points, its memory, what it costs the primary's clients, and how long a
// promotion and a switchover take. Each test prints its figures, and fails if one misses its target. The tests run only with
// AMQPD_LONG, as in make long NAME=standby, where ONLY chooses among them. They need an idle machine.
package standby
