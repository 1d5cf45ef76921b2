// Package failover tests the README's main story with real processes: a policy that is set over HTTP mirrors
// a queue, which then survives its node. It is part of `make test`; test/cluster/replication has the faults under load.
package failover
