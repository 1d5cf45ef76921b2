// Package xdeath maintains the x-death header, which records from which queues a message was
// dead-lettered and why (amqp-behaviour §5.8). Publishers can set this header too, so its content
// is not trusted.
//
//	content header ─► Death.Edit ─► dead-lettered header, History ─► Cycle
//	published header ─► Republished ─► header whose entries no longer form a cycle
//	dead-lettered header ─► Revive ─► header without x-death
//
// The package knows queues and exchanges only by name, and publishes nothing.
package xdeath
