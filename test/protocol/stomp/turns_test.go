package stomp

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestDeliveryRateAndTurns(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.Ask(http.MethodPut, "/api/policies/%2F/p", `{"pattern":"^q$","definition":{"max-delivery-rate":"20/s","fair-by":"tenant"}}`)
	c := connect(t, n)
	for _, body := range []string{"a1", "a2", "a3", "b1", "b2"} {
		c.call("SEND", "destination:/queue/q", "tenant:"+body[:1], "="+body)
	}
	began := time.Now()
	c.send("SUBSCRIBE", "id:1", "destination:/queue/q")
	for _, body := range []string{"a1", "b1", "a2", "b2", "a3"} {
		c.expect("MESSAGE", "="+body)
	}
	const fourIntervals = 188 * time.Millisecond // less a burst, and the rounding of the queue's clock
	if took := time.Since(began); took < fourIntervals {
		t.Errorf("five messages took only %v", took)
	}

	c.send("SUBSCRIBE", "id:2", "destination:/queue/q", "selector:tenant = 'a'")
	f := c.expect("ERROR")
	if !strings.Contains(f.body, "takes no consumer with a selector") {
		t.Errorf("got %q", f)
	}
}
