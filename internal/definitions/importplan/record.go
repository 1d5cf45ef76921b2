package importplan

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"amqpd/internal/cluster/meta"
)

// Record has a digest of each object as it was last imported, by a hash of the object's identity.
type Record map[uint64]uint32

const (
	entryBytes = 8 + 4
	// partEntries keeps a parameter below policy.MaxBody.
	partEntries = 50_000
)

// RecordName returns the name of the global parameter with a part of the Record, from 0. Every release and RabbitMQ
// can store those.
func RecordName(part int) string { return meta.ImportRecordPrefix + strconv.Itoa(part) }

func hash(data []byte) uint64 {
	sum := sha256.Sum256(data)
	return binary.BigEndian.Uint64(sum[:])
}

func (o object) key() uint64    { return hash([]byte(o.id)) }
func (o object) digest() uint32 { return uint32(hash(encode(o.content(o.item)))) }

// Add adds the entries in the value of one parameter.
func (r Record) Add(value string) error {
	data, err := base64.StdEncoding.DecodeString(value)
	if err != nil {
		return err
	}
	if len(data)%entryBytes != 0 {
		return fmt.Errorf("it has %d bytes, which is no multiple of %d", len(data), entryBytes)
	}
	for entry := range slices.Chunk(data, entryBytes) {
		r[binary.BigEndian.Uint64(entry)] = binary.BigEndian.Uint32(entry[8:])
	}
	return nil
}

// Parameters returns r as items of the section global_parameters. A Record only grows, so they replace all earlier ones.
func (r Record) Parameters() (items []any) {
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(r)), partEntries) {
		var data []byte
		for _, key := range keys {
			data = binary.BigEndian.AppendUint64(data, key)
			data = binary.BigEndian.AppendUint32(data, r[key])
		}
		items = append(items, item{"name": RecordName(len(items)), "value": base64.StdEncoding.EncodeToString(data)})
	}
	return items
}
