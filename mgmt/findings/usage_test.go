package findings

import (
	"encoding/json"
	"testing"

	"amqpd/internal/cluster/meta"
)

func TestThrottled_NotWhileTheQuotaBlocks(t *testing.T) {
	var s Snapshot
	err := json.Unmarshal([]byte(`{"shop":{"Queues":100,"Throttled":true}}`), &s.Disk.Vhosts) // the type is internal to the broker
	if err != nil {
		t.Fatal(err)
	}
	for room, want := range map[int64]bool{100: false, 101: true} {
		f := throttled(&s, &meta.Vhost{Name: "shop", Limits: []meta.Limit{{Name: meta.MaxPublishRate, Value: 5}, {Name: meta.MaxStoredBytes, Value: room}}})
		if (f != nil) != want {
			t.Errorf("with a quota of %d: got %v", room, f)
		}
	}
}
