package shovel

import (
	"crypto/tls"
	"testing"

	"amqpd/test/internal/certs"
	"amqpd/test/internal/proxy"
)

func TestShovel_TLS(t *testing.T) {
	t.Parallel()
	s, ca := startSite(t), certs.Issue(t, nil, "ca")
	serve := func(id *certs.Identity) string {
		config := id.Config()
		config.ClientAuth = tls.RequireAnyClientCert
		return "amqps://" + proxy.Options{TLS: config}.New(t, s.Addr).Addr + "?"
	}
	modern, old := serve(certs.Issue(t, ca, "common.test", "far.test")), serve(certs.Issue(t, ca, "common.test"))
	trust, own := "&cacertfile="+ca.File, "&certfile="+certs.Issue(t, ca, "guest").File
	for name, c := range map[string]struct{ uri, reason string }{
		"named":        {modern + "server_name_indication=far.test" + trust + own, ""},
		"chain":        {modern + "server_name_indication=disable" + trust + own, ""},
		"unverified":   {modern + "verify=verify_none" + own, ""},
		"common-name":  {old + "server_name_indication=common.test" + trust + own, ""},
		"wrong-common": {old + "server_name_indication=far.test" + trust + own, "x509"},
		"has-names":    {modern + "server_name_indication=common.test" + trust + own, "x509"},
		"wrong-name":   {modern + trust + own, "x509"},
		"unknown-ca":   {modern + "server_name_indication=far.test" + own, "x509"},
		"other-ca":     {old + "server_name_indication=common.test&cacertfile=" + certs.Issue(t, nil, "ca").File + own, "x509"},
		"anonymous":    {modern + "verify=verify_none", "cannot connect"},
		"no-file":      {modern + trust + ".missing", "cacertfile"},
	} {
		s.shovel(name, object{"dest-uri": c.uri, "reconnect-delay": 0})
		if c.reason != "" {
			s.awaitReason(name, c.reason)
			continue
		}
		s.awaitRunning(name)
		s.send("", name+".in", 0, 10)
		s.expect(name+".out", 0, 10)
	}
}
