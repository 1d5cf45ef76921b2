package policy

import (
	"strings"
	"testing"

	"amqpd/internal/plumbing/units"
)

// A new key for a time or a size must take units too.
func TestEveryKeyWithAUnitIsKnown(t *testing.T) {
	for _, row := range Table {
		for _, key := range []string{row.Key, row.Argument} {
			isTime := strings.HasSuffix(key, "-ttl") || strings.HasSuffix(key, "-timeout")
			if (isTime && !units.IsDuration(key)) || strings.HasSuffix(key, "-bytes") != units.IsSize(key) {
				t.Errorf("%s takes no unit", key)
			}
		}
	}
}
