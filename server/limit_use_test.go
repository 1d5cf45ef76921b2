package server

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"amqpd/internal/api/limituse"
	"amqpd/internal/plumbing/pki"
)

func TestExpiries_FollowTheNewestRevocationList(t *testing.T) {
	a, c, _ := tlsFiles(t)
	dir := t.TempDir()
	c.TLS.Revocation, c.TLS.CRL = pki.CRLPeer, []string{dir}
	a.revoke(t, filepath.Join(dir, "old.crl"), -time.Minute)
	s, err := tlsForAMQP(c)
	noError(t, err)
	uses := expiryUses("n", append(s.loaded.Expiries(), s.loaded.Expiries()...))
	if len(uses) != 3 || uses[0].Limit != "tls-crl" || !uses[0].ExpiresSoon(time.Now().UnixMilli()) {
		t.Fatalf("want an expired list, a certificate and a CA: %+v", uses)
	}
	a.revoke(t, filepath.Join(dir, "new.crl"), time.Hour)
	for _, u := range expiryUses("n", s.loaded.Expiries()) {
		if u.ExpiresSoon(time.Now().UnixMilli()) {
			t.Errorf("after the renewal: %+v", u)
		}
	}
}

func TestExpiries_AreLoggedDaily(t *testing.T) {
	var out strings.Builder
	var warned expiryWarnings
	start := time.Now()
	uses := []limituse.Use{{Unit: "certificate", ValidFrom: start.UnixMilli(), ExpiresAt: start.Add(300 * time.Hour).UnixMilli()}}
	for hour := range 301 {
		warned = warned.renew(slog.New(slog.NewTextHandler(&out, nil)), uses, start.Add(time.Duration(hour)*time.Hour))
	}
	if strings.Count(out.String(), "a certificate expires soon") != 2 || strings.Count(out.String(), "a certificate has expired") != 1 {
		t.Error(&out)
	}
}
