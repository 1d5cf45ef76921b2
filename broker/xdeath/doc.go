// Package xdeath keeps the header x-death, which says where and why a message died
// (amqp-behaviour §5.8). Publishers can write that header too, so nothing in it is taken
// for granted.
//
//	content header ─► Death.Record ─► dead letter's content header, Deaths ─► Cycle
//	a client's content header ─► Republished ─► the same, its deaths no longer a cycle
//	dead letter's content header ─► Revive ─► as before the first death
//
// It knows no queue and no exchange but by name, and publishes nothing.
package xdeath
