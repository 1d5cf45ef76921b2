// Package scan reads the backlogs of queues for their consumers' filters (queue.Scan), without their locks.
package scan
