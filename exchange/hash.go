package exchange

// Routing hashes must be the same on every node and after every restart, so they are not seeded. They
// need not match RabbitMQ's, since the mapping of keys to queues is unspecified.

const (
	fnvOffset uint64 = 14695981039346656037
	fnvPrime  uint64 = 1099511628211
)

// hashBytes folds data into h, which starts as fnvOffset (FNV-1a).
func hashBytes(h uint64, data []byte) uint64 {
	for _, c := range data {
		h = (h ^ uint64(c)) * fnvPrime
	}
	return h
}

// mix spreads h over all 64 bits (the finalizer of MurmurHash3). FNV alone
// leaves the high bits of short keys nearly equal.
func mix(h uint64) uint64 {
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

// hashKey hashes one byte string.
func hashKey(data []byte) uint64 { return mix(hashBytes(fnvOffset, data)) }

// hashKeys hashes a list of byte strings. A separator that UTF-8 cannot
// contain keeps "ab","c" and "a","bc" apart.
func hashKeys(keys [][]byte) uint64 {
	h := fnvOffset
	for _, key := range keys {
		h = hashBytes(h, key)
		h = (h ^ 0xff) * fnvPrime
	}
	return mix(h)
}
