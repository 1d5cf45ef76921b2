package parse

import (
	"crypto/tls"
	"errors"
	"slices"
	"strings"

	"amqpd/internal/plumbing/pki"
)

// CRLChecks are the ways to check for revocation.
var CRLChecks = []Choice[pki.CRLCheck]{Means("off", pki.CRLOff), Means("peer", pki.CRLPeer), Means("chain", pki.CRLChain), Means("best-effort", pki.CRLBestEffort)}

// CRLByHTTP represents RabbitMQ's source "http" in tls-crl.
const CRLByHTTP = "http"

// CRLPaths parses a list of files and directories.
func CRLPaths(text string) ([]string, error) {
	paths := List(text)
	if slices.Contains(paths, CRLByHTTP) {
		return nil, errors.New("asks crl_check to fetch revocation lists over HTTP, which amqpd does not do; download them into a directory and name that as the only source")
	}
	return paths, nil
}

// TLSVersions parses 1.2 and 1.3, also in Erlang's form tlsv1.2. Older versions may be listed but are
// never used.
func TLSVersions(text string) (versions []uint16, err error) {
	for _, name := range List(text) {
		switch strings.TrimPrefix(strings.ToLower(name), "tlsv") {
		case "1.2":
			versions = append(versions, tls.VersionTLS12)
		case "1.3":
			versions = append(versions, tls.VersionTLS13)
		case "1", "1.0", "1.1", "sslv3":
		default:
			return nil, errors.New("is not a list of TLS versions, such as 1.2,1.3")
		}
	}
	if versions == nil && len(List(text)) > 0 {
		return nil, errors.New("allows neither TLS 1.2 nor 1.3, and amqpd speaks no older version")
	}
	return versions, nil
}

// CipherSuites returns the listed suites that Go considers secure. The others are never offered, which
// can only exclude more clients.
func CipherSuites(text string) (ids []uint16, err error) {
	for _, name := range List(text) {
		for _, suite := range tls.CipherSuites() {
			if bareSuite(suite.Name) == bareSuite(name) {
				ids = append(ids, suite.ID)
			}
		}
	}
	if ids == nil && len(List(text)) > 0 {
		return nil, errors.New("names no cipher suite that amqpd has, such as TLS_AES_128_GCM_SHA256 or ECDHE-RSA-AES256-GCM-SHA384")
	}
	return ids, nil
}

// bareSuite normalises a cipher suite's name, so that its IANA and OpenSSL names compare equal.
func bareSuite(name string) string {
	name = strings.NewReplacer("TLS_", "", "WITH_", "", "CBC_", "", "_", "", "-", "").Replace(strings.ToUpper(name))
	return strings.Replace(name, "POLY1305SHA256", "POLY1305", 1)
}

// ChainDepth parses an optional number of certificates.
func ChainDepth(text string) (*int, error) {
	if text == "" {
		return nil, nil
	}
	n, err := Number[uint16](0, 255)(text)
	return new(int(n)), err
}
