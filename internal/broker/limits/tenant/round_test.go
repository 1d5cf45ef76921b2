package tenant

import (
	"testing"

	"amqpd/internal/cluster/meta"
)

// A round visits all virtual hosts, so adding many of them must not cause one each.
func TestRound_IsBroughtForwardOnlyByLimits(t *testing.T) {
	for kind, want := range map[string]int{"vhost-limit": 1, "user-limit": 1, "vhost": 0, "permission": 0} {
		q := New(nil, nil)
		q.Follow(&meta.Result{Settings: []meta.Setting{{Kind: kind}}})
		if len(q.early) != want {
			t.Errorf("a change of a %s causes %d rounds, want %d", kind, len(q.early), want)
		}
	}
}
