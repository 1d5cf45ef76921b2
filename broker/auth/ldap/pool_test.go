package ldap

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
)

func TestPool_CloseIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		p, c := &Pool{MaxIdle: 1, IdleTimeout: time.Hour}, &connection{Conn: goldap.NewConn(ours, false), socket: ours}
		c.Start()
		p.put(c)
		began := time.Now()
		p.CloseIdleConnections()
		if _, err := io.ReadAll(theirs); err != nil || time.Since(began) > 0 {
			t.Errorf("the connection ends after %v: %v", time.Since(began), err)
		}
	})
}
