// Package policy validates and interprets the arguments of queues, exchanges and consumers, and
// the keys of policies. It is pure: values go in, and settings and error texts come out. It has no
// clock, I/O or state.
//
//	arguments of a declaration      policies and operator policies of a vhost
//	          │                                     │
//	   CheckArguments                        ValidatePolicy
//	   Inequivalent                                 │
//	          │                          NewMatcher, Match: one of each
//	          │                                     │
//	          └───────────────► Resolve ◄───────────┘
//	                               │
//	                            Settings
//
// Everything is driven by [Table]. A row pairs an argument with the policy key of the same
// meaning, and gives their valid values, the queue types that support them, how the two combine,
// and the setting that they produce. The rules differ between queue types in surprising ways (the
// overflow argument overrides the policy on a classic queue, but not on a quorum queue), so they
// are recorded only in the table.
//
// An argument is sent by a client in a method. A policy is a pattern with a [Definition], which an
// administrator may change at any time. An operator policy is a second policy that constrains the
// first. A kind is a queue type, and a target is a kind or "exchange".
//
// Error texts match RabbitMQ's, including values in Erlang notation, because clients and tests
// compare them (amqp-behaviour §4.2, §4.4, §9.3).
//
// The package does not act on settings or store policies, and uses queue names only for matching.
package policy
