package quota

import (
	"strings"
	"testing"

	"amqpd/amqp"
)

func TestEstimates_GrowWithWhatAClientChooses(t *testing.T) {
	long := strings.Repeat("x", 200)
	argument := func(value string) amqp.Table { return amqp.Table{{Key: "k", Value: amqp.LongStr(value)}} }
	for what, growth := range map[string]int64{
		"name":     SizeOfQueue("classic", long, nil) - SizeOfQueue("classic", "", nil),
		"argument": SizeOfKey("", argument(long)) - SizeOfKey("", argument("")),
		"words":    SizeOfKey("a.b.c", nil) - SizeOfKey("a-b-c", nil),
	} {
		if growth < int64(len(long)) {
			t.Errorf("%s: only %d bytes more", what, growth)
		}
	}
}
