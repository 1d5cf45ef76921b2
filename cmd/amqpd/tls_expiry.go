package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"

	"amqpd/mgmt/metrics"
)

// expiries returns when the loaded pair, and the CAs of s, stop working. A chain stops with its first
// certificate that expires. A file of CAs stops with its last, because old ones are often left in it.
func (s tlsSettings) expiries(use string, pair *tls.Certificate) (all []metrics.Certificate) {
	if ends := notAfter(pair.Certificate); ends != nil {
		all = append(all, metrics.Certificate{Use: use, File: s.cert, Expires: slices.MinFunc(ends, time.Time.Compare)})
	}
	if s.ca == "" {
		return all
	}
	text, _ := readPEM(s.ca) // it has just been loaded
	var authorities [][]byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		authorities = append(authorities, block.Bytes)
	}
	if ends := notAfter(authorities); ends != nil {
		all = append(all, metrics.Certificate{Use: use + "-ca", File: s.ca, Expires: slices.MaxFunc(ends, time.Time.Compare)})
	}
	return all
}

// notAfter returns the expiry of each block that is a certificate.
func notAfter(blocks [][]byte) (ends []time.Time) {
	for _, der := range blocks {
		if c, err := x509.ParseCertificate(der); err == nil {
			ends = append(ends, c.NotAfter)
		}
	}
	return ends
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
