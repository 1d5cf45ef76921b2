//go:build !linux

package kv

import "go.etcd.io/bbolt"

// unmapPages does nothing where resident memory is not measured.
func unmapPages(*bbolt.DB) {}
