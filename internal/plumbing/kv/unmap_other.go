//go:build !linux

package kv

import "go.etcd.io/bbolt"

// unmapPages does nothing on systems where resident memory is not measured.
func unmapPages(*bbolt.DB, int) {}
