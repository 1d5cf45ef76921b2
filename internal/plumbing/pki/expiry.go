package pki

import (
	"crypto/x509"
	"maps"
	"slices"
	"strings"
	"time"
)

// The things that expire.
const (
	OwnCertificate = "certificate"
	CACertificate  = "CA certificate"
	RevocationList = "revocation list"
)

// Expiry is the time in which a file works.
type Expiry struct {
	What         string
	Option, File string
	From, Until  time.Time
}

// CertificateExpiries returns when the pair and the CAs stop working. A chain stops with its first certificate that
// expires. A file of CAs stops with its last, because old ones are often left in it.
func (m *Material) CertificateExpiries() (all []Expiry) {
	byEnd := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	if m.Chain != nil {
		first := slices.MinFunc(m.Chain, byEnd)
		all = append(all, Expiry{OwnCertificate, m.o.Names.Cert, m.o.Cert, first.NotBefore, first.NotAfter})
	}
	if m.CAs != nil {
		last := slices.MaxFunc(m.CAs, byEnd)
		all = append(all, Expiry{CACertificate, m.o.Names.CA, m.o.CA, last.NotBefore, last.NotAfter})
	}
	return all
}

// Expiries is CertificateExpiries with each issuer's newest revocation list, if peers are refused without a current
// one. It reads the lists that have changed.
func (m *Material) Expiries() []Expiry {
	all := m.CertificateExpiries()
	if m.revoked == nil || m.revoked.mode == CRLBestEffort {
		return all
	}
	option, _, _ := strings.Cut(m.o.Names.CRL, " or ")
	return append(all, m.revoked.expiries(option)...)
}

func (r *revocationLists) expiries(option string) (all []Expiry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = r.refresh() // the next handshake reports an error
	newest, endless := map[string]Expiry{}, map[string]bool{}
	for _, path := range slices.Sorted(maps.Keys(r.files)) {
		for _, l := range r.files[path].lists {
			list := &l.TBSCertList
			issuer := list.Issuer.String()
			endless[issuer] = endless[issuer] || list.NextUpdate.IsZero()
			if list.NextUpdate.After(newest[issuer].Until) {
				newest[issuer] = Expiry{RevocationList, option, path, list.ThisUpdate, list.NextUpdate}
			}
		}
	}
	for _, issuer := range slices.Sorted(maps.Keys(newest)) {
		if !endless[issuer] {
			all = append(all, newest[issuer])
		}
	}
	return all
}
