package importer

import "testing"

// A restore keeps such a shovel paused, because the original node may still post the same messages.
func TestReachesOut_CountsAnHTTPEndpoint(t *testing.T) {
	for destination, want := range map[string]bool{"amqp://": false, "amqp://h": true, "https://h/hook": true} {
		if got := ReachesOut([]byte(`{"src-uri":"amqp://","dest-uri":"` + destination + `"}`)); got != want {
			t.Errorf("%s: %t", destination, got)
		}
	}
}
