package streams

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"amqpd/test/node"
)

// The stream protocol cannot tell a client of an alarm. Its publisher waits and loses nothing, and others read on.
func TestPublishDuringAnAlarm(t *testing.T) {
	n := amqpd.Start(t, listen...)
	shows := func(path, text string) {
		t.Helper()
		for late := time.Now().Add(node.Patience); !strings.Contains(string(n.Ask(http.MethodGet, path, "")), text); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(late) {
				t.Fatalf("%s never shows %s", path, text)
			}
		}
	}
	address, load := addressOf(t, n, ""), newBatch(10, 100)
	publisher, reader := dial(t, address), dial(t, address)
	publisher.call(create, "s", uint32(0))
	publisher.call(declarePublisher, uint8(0), "", "s")
	publisher.fill(load, 0, 10, 10)

	n.Ask(http.MethodPut, "/api/settings/disk-free-limit", `{"value":"1000000GB"}`)
	shows("/api/nodes", `"disk_free_alarm":true`)
	publisher.write(load.from(10))
	shows("/api/connections", `"state":"blocked"`)
	reader.subscribeAt("s")
	reader.read(0, 10)
	if last := be.Uint64(dial(t, address).call(streamStats, "s")[4+2+len("first_chunk_id")+8+2+len("last_chunk_id"):]); last != 0 {
		t.Errorf("a chunk at offset %d was stored during the alarm", last)
	}

	n.Ask(http.MethodPut, "/api/settings/disk-free-limit", `{"value":"1MB"}`)
	publisher.expect(publishConfirm)
	reader.read(10, 20)
}
