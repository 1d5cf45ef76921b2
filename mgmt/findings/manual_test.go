package findings

import (
	"testing"

	"amqpd/web/manual"
)

// The console links to these names, and a browser would not follow a heading that has moved.
func TestKinds_NameTheirSectionOfTheManual(t *testing.T) {
	for _, k := range Kinds {
		found := manual.Find(k.Manual)
		if len(found) != 1 || (k.Manual != found[0].Name && k.Manual != found[0].Name+"#"+manual.Anchor(found[0].Title())) {
			t.Errorf("%s names %q, which the manual does not have", k.Code, k.Manual)
		}
	}
	if len(manualSections) != len(Kinds) {
		t.Errorf("%d kinds have %d sections", len(Kinds), len(manualSections))
	}
}
