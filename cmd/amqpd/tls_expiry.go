package main

import (
	"crypto/x509"
	"slices"

	"amqpd/internal/pki"
	"amqpd/mgmt/metrics"
)

// expiries returns when the loaded pair, and the CAs of s, stop working. A chain stops with its first
// certificate that expires. A file of CAs stops with its last, because old ones are often left in it.
func (s tlsSettings) expiries(use string, m *pki.Material) (all []metrics.Certificate) {
	byEnd := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	if m.Chain != nil {
		all = append(all, metrics.Certificate{Use: use, File: s.cert, Expires: slices.MinFunc(m.Chain, byEnd).NotAfter})
	}
	if m.CAs != nil {
		all = append(all, metrics.Certificate{Use: use + "-ca", File: s.ca, Expires: slices.MaxFunc(m.CAs, byEnd).NotAfter})
	}
	return all
}

// certificatesInUse lists the certificates that the process has loaded.
func (p *process) certificatesInUse() (all []metrics.Certificate) {
	if s := p.certs; s != nil {
		servers := []*serverTLS{s.amqp.Load(), s.web.Load(), s.metrics.Load()}
		for _, pl := range protocolPlugins {
			servers = append(servers, s.webSockets[pl].Load())
		}
		for _, server := range servers {
			if server != nil {
				all = append(all, server.expiries...)
			}
		}
	}
	if p.membership != nil {
		all = append(all, *p.membership.expiries.Load()...)
	}
	return all
}
