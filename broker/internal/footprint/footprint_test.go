package footprint

import (
	"strings"
	"testing"

	"amqpd/amqp"
)

func TestEstimates_GrowWithWhatAClientChooses(t *testing.T) {
	long := strings.Repeat("x", 200)
	argument := func(value string) amqp.Table { return amqp.Table{{Key: "k", Value: amqp.LongStr(value)}} }
	for what, growth := range map[string]int64{
		"name":     OfQueue("classic", long, nil) - OfQueue("classic", "", nil),
		"argument": OfKey("", argument(long)) - OfKey("", argument("")),
		"words":    OfKey("a.b.c", nil) - OfKey("a-b-c", nil),
	} {
		if growth < int64(len(long)) {
			t.Errorf("%s: only %d bytes more", what, growth)
		}
	}
}
