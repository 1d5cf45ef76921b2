package stomp

import (
	"strings"
	"testing"
)

func TestTenantQuota(t *testing.T) {
	t.Parallel()
	n := start(t)
	c := connect(t, n)
	n.HoldsBurst(func() {
		c.write(strings.Repeat(encode("SEND", "destination:q", "="+strings.Repeat("x", 100)), 12) + encode("SEND", "destination:q", "receipt:last"))
	})
	c.expect("RECEIPT", "receipt-id:last")
}
