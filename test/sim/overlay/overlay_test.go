package overlay

import (
	"strings"
	"testing"
)

// The edits and mutants quote the product's source. Those of Go's own are left to the simulator, which supports fewer
// Go releases than the product does.
func TestEditsAndMutantsApply(t *testing.T) {
	o := &Overlay{module: "../../..", files: map[string][]byte{}}
	for _, e := range edits {
		if !strings.HasPrefix(e.files, "amqpd/") {
			continue
		}
		err := o.apply(e)
		if err != nil {
			t.Error(err)
		}
	}
	names, err := o.AddMutants()
	if err != nil || len(names) == 0 {
		t.Errorf("%d mutants: %v", len(names), err)
	}
}
