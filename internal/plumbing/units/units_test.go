package units

import (
	"encoding/json"
	"testing"
)

func TestValue(t *testing.T) {
	for _, row := range []struct {
		key         string
		value, want any // want is nil for an error
	}{
		{"x-message-ttl", "90s", json.Number("90000")},
		{"message-ttl", "1h30m", json.Number("5400000")},
		{"expires", "1.5d", json.Number("129600000")},
		{"expires", "1d 12h", json.Number("129600000")},
		{"message-ttl", "0s", json.Number("0")},
		{"message-ttl", "5000", json.Number("5000")},
		{"message-ttl", 7, 7},
		{"message-ttl", "1M", nil}, // a minute or a month
		{"message-ttl", "500us", nil},
		{"message-ttl", "-1s", nil},
		{"message-ttl", "1d12", nil},
		{"message-ttl", "999999d", nil},
		{"message-ttl", "", nil},
		{"message-ttl", "10GB", nil},
		{"max-length-bytes", "10GB", json.Number("10000000000")},
		{"max-length-bytes", "4.1MB", json.Number("4100000")},
		{"max-stored-bytes", "1.5 GiB", json.Number("1610612736")},
		{"x-max-length-bytes", "10G", nil},
		{"x-max-length-bytes", "", nil},
		{"x-max-age", "7d", "7D"},
		{"max-age", "1h30m", "5400s"},
		{"max-age", "2M", "2M"},
		{"max-age", "500ms", nil},
		{"x-dead-letter-routing-key", "90s", "90s"},
		{"x-own-ttl", "90s", "90s"},
	} {
		got, err := Value(row.key, row.value)
		if got != row.want || (err != nil) != (row.want == nil) {
			t.Errorf("%s=%v: got %v, %v; want %v", row.key, row.value, got, err, row.want)
		}
	}
}
