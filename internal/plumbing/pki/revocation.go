package pki

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// CRLCheck selects which certificates of a peer's chain are checked against revocation lists.
type CRLCheck uint8

// The checks.
const (
	CRLOff        CRLCheck = iota
	CRLPeer                // the peer's own; its issuer must have a current list
	CRLChain               // all but the root; each issuer must have a current list
	CRLBestEffort          // all but the root, against the available lists
)

// revocationLists holds the lists from a set of files and directories. A CA publishes new lists every
// few days and a job copies them there, so each check first looks for changes.
type revocationLists struct {
	paths []string
	mode  CRLCheck

	mu    sync.Mutex
	files map[string]*crlFile // guarded by mu; by path
}

// crlFile holds the lists of one file, as of when it was read.
type crlFile struct {
	info  os.FileInfo
	lists []*revocationList
}

// revocationList is one list, indexed by serial number.
type revocationList struct {
	*pkix.CertificateList
	serials map[string]bool // of the revoked certificates, in decimal
	signers map[string]bool // whether an issuer, keyed by its DER, signed the list
}

// openRevocationLists reads the lists. There must be at least one, unless mode is best effort.
func openRevocationLists(paths []string, mode CRLCheck) (*revocationLists, error) {
	r := &revocationLists{paths: paths, mode: mode}
	if err := r.refresh(); err != nil {
		return nil, err
	}
	for _, file := range r.files {
		if len(file.lists) > 0 {
			return r, nil
		}
	}
	if mode == CRLBestEffort {
		return r, nil
	}
	return nil, fmt.Errorf("there is no revocation list in %s, so every peer would be refused", strings.Join(paths, ", "))
}

// refresh reads new and changed files. A half-written file keeps its previous lists, and an error
// changes nothing. The caller holds mu or is the only user.
func (r *revocationLists) refresh() error {
	files := map[string]*crlFile{}
	for _, path := range r.paths {
		names := []string{path}
		if entries, err := os.ReadDir(path); err == nil {
			names = names[:0]
			for _, e := range entries {
				names = append(names, filepath.Join(path, e.Name()))
			}
		}
		for _, name := range names {
			info, err := os.Stat(name)
			if err != nil && name == path {
				return fmt.Errorf("cannot read %s: %w", name, withoutPath(err))
			}
			if err != nil || info.IsDir() { // a dangling symlink, or a file that is being replaced
				continue
			}
			if files[name], err = r.files[name].update(name, info); err != nil {
				return fmt.Errorf("cannot read %s: %w", name, withoutPath(err))
			}
		}
	}
	r.files = files
	return nil
}

// update returns the current lists of a file. f is the result of the previous read, or nil.
func (f *crlFile) update(path string, info os.FileInfo) (*crlFile, error) {
	if f != nil && os.SameFile(f.info, info) && f.info.ModTime().Equal(info.ModTime()) && f.info.Size() == info.Size() {
		return f, nil
	}
	content, err := readText(path)
	if err != nil {
		return nil, err
	}
	encoded := [][]byte{content}
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		encoded = append(encoded, block.Bytes)
	}
	next := &crlFile{info: info}
	for _, der := range encoded {
		parsed, err := x509.ParseDERCRL(der) //nolint:staticcheck // ParseRevocationList refuses version 1, which openssl ca writes by default
		if err != nil {
			continue // such directories also contain CA certificates
		}
		l := &revocationList{parsed, map[string]bool{}, map[string]bool{}}
		for _, entry := range parsed.TBSCertList.RevokedCertificates {
			l.serials[entry.SerialNumber.String()] = true
		}
		next.lists = append(next.lists, l)
	}
	if next.lists == nil && f != nil {
		next.lists = f.lists
	}
	return next, nil
}

// check rejects a verified chain, which ends with its root, if it contains a revoked certificate.
func (r *revocationLists) check(chain []*x509.Certificate) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.refresh(); err != nil && r.mode != CRLBestEffort {
		return fmt.Errorf("revocation cannot be checked: %w", err)
	}
	if r.mode == CRLPeer {
		chain = chain[:min(2, len(chain))]
	}
	for i, certificate := range chain[:len(chain)-1] {
		revoked, current := r.status(certificate, chain[i+1], time.Now())
		switch {
		case revoked:
			return fmt.Errorf("the certificate of %s is revoked", certificate.Subject)
		case !current && r.mode != CRLBestEffort:
			return fmt.Errorf("there is no current revocation list of %s", chain[i+1].Subject)
		}
	}
	return nil
}

// status reports whether one of the issuer's lists revokes the certificate, and whether one of them is
// still valid. The caller holds mu.
func (r *revocationLists) status(certificate, issuer *x509.Certificate, now time.Time) (revoked, current bool) {
	for _, file := range r.files {
		for _, l := range file.lists {
			if !l.signedBy(issuer) {
				continue
			}
			revoked = revoked || l.serials[certificate.SerialNumber.String()]
			current = current || l.TBSCertList.NextUpdate.IsZero() || now.Before(l.TBSCertList.NextUpdate)
		}
	}
	return revoked, current
}

// signedBy reports whether issuer signed the list. The result is cached, because checking hashes the
// whole list.
func (l *revocationList) signedBy(issuer *x509.Certificate) bool {
	signed, known := l.signers[string(issuer.Raw)]
	if !known {
		signed = issuer.CheckCRLSignature(l.CertificateList) == nil //nolint:staticcheck // goes with ParseDERCRL
		l.signers[string(issuer.Raw)] = signed
	}
	return signed
}
