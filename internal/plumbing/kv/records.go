package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"go.etcd.io/bbolt"
)

// A file has two buckets. In pairsBucket, each value ends with a CRC-32C of its key and value.
// summaryBucket holds the summary under a key equal to the bucket's name.
var (
	pairsBucket   = []byte("pairs")
	summaryBucket = []byte("summary")
)

const checksumSize = 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// summary covers all pairs, so that a missing or stale pair is detected.
type summary struct {
	size uint64 // total size of keys and values
	sum  uint64 // sum of the checksums
}

func (s summary) encode() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, s.size), s.sum)
}

func checksum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}

// unseal verifies a stored value, and returns it and its checksum.
func unseal(key, stored []byte) (value []byte, sum uint32, err error) {
	if n := len(stored) - checksumSize; n >= 0 {
		if value, sum = stored[:n], binary.BigEndian.Uint32(stored[n:]); sum == checksum(key, value) {
			return value, sum, nil
		}
	}
	return nil, 0, damaged("a value has the wrong checksum")
}

// verify reads an entire file, which must not be open for writing, and returns its summary.
func verify(path string) (s summary, err error) {
	f, err := openChecked(path, true)
	if err != nil {
		return s, err
	}
	err = f.view(func(tx *bbolt.Tx) error {
		if tx.ID() <= 1 { // nothing was committed yet
			return nil
		}
		pairs, stored := tx.Bucket(pairsBucket), tx.Bucket(summaryBucket)
		if pairs == nil || stored == nil {
			return damaged("a bucket is missing")
		}
		c := pairs.Cursor()
		var last []byte
		var unmapped uint64
		for key, sealed := c.First(); key != nil; key, sealed = c.Next() {
			value, sum, err := unseal(key, sealed)
			if err != nil {
				return err
			}
			if bytes.Compare(key, last) <= 0 {
				return damaged("its keys are out of order")
			}
			s, last = summary{s.size + uint64(len(key)+len(value)), s.sum + uint64(sum)}, key
			if s.size-unmapped > unmapEvery {
				unmapPages(f.bolt, f.mapped)
				unmapped = s.size
			}
		}
		if !bytes.Equal(stored.Get(summaryBucket), s.encode()) {
			return damaged("its pairs do not add up to its summary")
		}
		return nil
	})
	return s, errors.Join(err, f.close())
}

// apply applies sorted changes in tx and returns the updated summary.
func apply(tx *bbolt.Tx, changes []Pair, s summary) (summary, error) {
	pairs, err := tx.CreateBucketIfNotExists(pairsBucket)
	if err != nil {
		return s, err
	}
	pairs.FillPercent = 0.9 // by default, sorted inserts leave each page half empty
	for _, c := range changes {
		if old := pairs.Get(c.Key); old != nil {
			value, sum, err := unseal(c.Key, old)
			if err != nil {
				return s, err
			}
			s = summary{s.size - uint64(len(c.Key)+len(value)), s.sum - uint64(sum)}
		}
		if c.Value == nil {
			err = pairs.Delete(c.Key)
		} else {
			sum := checksum(c.Key, c.Value)
			s = summary{s.size + uint64(len(c.Key)+len(c.Value)), s.sum + uint64(sum)}
			sealed := append(make([]byte, 0, len(c.Value)+checksumSize), c.Value...)
			err = pairs.Put(c.Key, binary.BigEndian.AppendUint32(sealed, sum))
		}
		if err != nil {
			return s, err
		}
	}
	stored, err := tx.CreateBucketIfNotExists(summaryBucket)
	if err != nil {
		return s, err
	}
	return s, stored.Put(summaryBucket, s.encode())
}
