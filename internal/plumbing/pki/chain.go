package pki

import (
	"bytes"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"time"
)

func selfIssued(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

// issuerOf returns the CA that has signed c, or nil if there is none or c is a root. Of a renewed CA it returns the
// certificate that lasts longest, unless that is not valid yet.
func issuerOf(c *x509.Certificate, cas []*x509.Certificate) (issuer *x509.Certificate) {
	if selfIssued(c) {
		return nil
	}
	for _, ca := range cas {
		better := issuer == nil || ca.NotAfter.After(issuer.NotAfter) && ca.NotBefore.Before(time.Now())
		if better && bytes.Equal(c.RawIssuer, ca.RawSubject) && c.CheckSignatureFrom(ca) == nil {
			issuer = ca
		}
	}
	return issuer
}

// complete appends the missing issuers to the own chain, up to but without the root.
func (m *Material) complete(cas []*x509.Certificate) {
	for {
		next := issuerOf(m.Chain[len(m.Chain)-1], cas)
		if next == nil || selfIssued(next) || slices.ContainsFunc(m.Chain, next.Equal) {
			return
		}
		m.Chain, m.Pair.Certificate = append(m.Chain, next), append(m.Pair.Certificate, next.Raw)
	}
}

// trust sorts the CAs into roots and issuing CAs.
func (m *Material) trust() {
	m.Pool, m.roots = x509.NewCertPool(), x509.NewCertPool()
	for _, ca := range m.CAs {
		m.Pool.AddCert(ca)
		if issuerOf(ca, m.CAs) == nil {
			m.roots.AddCert(ca)
		} else {
			m.issuing = append(m.issuing, ca)
		}
	}
}

// VerifyNode checks the certificates that another node has sent, leaf first. Names and key usages do not count,
// because a node is known by its ID, and is both client and server.
func (m *Material) VerifyNode(sent []*x509.Certificate) error {
	return m.verify(sent, x509.ExtKeyUsageAny, "")
}

// verify checks a peer's certificates, and that the first has the name unless that is "". As in RabbitMQ, a
// certificate without alternative names may have it as its common name, but here only if the options name its CA.
func (m *Material) verify(sent []*x509.Certificate, usage x509.ExtKeyUsage, name string) error {
	if len(sent) == 0 {
		return errors.New("there is no certificate")
	}
	leaf := sent[0]
	if m.roots != nil && len(leaf.DNSNames)+len(leaf.IPAddresses) == 0 && strings.EqualFold(leaf.Subject.CommonName, name) {
		name = ""
	}
	options := x509.VerifyOptions{Roots: m.roots, Intermediates: x509.NewCertPool(), DNSName: name, KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, c := range slices.Concat(sent[1:], m.issuing) {
		options.Intermediates.AddCert(c)
	}
	chains, err := leaf.Verify(options)
	if err != nil {
		return err
	}
	return m.accept(chains)
}

// accept checks the depth and revocation of chains that end with a root. One acceptable chain is enough.
func (m *Material) accept(chains [][]*x509.Certificate) (err error) {
	for _, chain := range chains {
		switch {
		case m.o.Depth != nil && len(chain)-2 > *m.o.Depth:
			err = errors.New("the certificate has more intermediate certificates than are allowed")
		case m.revoked == nil:
			return nil
		default:
			err = m.revoked.check(chain)
		}
		if err == nil {
			break
		}
	}
	return err
}
