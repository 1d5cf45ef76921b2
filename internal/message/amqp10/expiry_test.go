package amqp10

import (
	"encoding/binary"
	"testing"
	"time"
)

func TestObeyExpiry_WithTwoClocks(t *testing.T) {
	at := func(ms int64) func() time.Time { return func() time.Time { return time.UnixMilli(ms) } }
	for _, c := range []struct {
		first, second int64
		want          uint64
	}{{900, 2000, 100}, {900, 100, 100}, {2000, 800, 200}, {2000, 3000, 0}} {
		var m Message
		m.properties[FieldExpiry] = Value{Code: CodeTimestamp, Data: binary.BigEndian.AppendUint64(nil, 1000)}
		m.ObeyExpiry(at(c.first), at(c.second))
		if got, has := m.header[2].Unsigned(); !has || got != c.want {
			t.Errorf("%+v: the ttl is %d", c, got)
		}
	}
}
