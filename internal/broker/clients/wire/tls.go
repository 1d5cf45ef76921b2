package wire

import (
	"crypto/tls"
	"strings"
	"time"

	"amqpd/internal/auth"
)

// TLSSession has the fields of broker.TLSView.
type TLSSession struct {
	Protocol, KeyExchange, Cipher, Hash   string
	PeerSubject, PeerIssuer, PeerValidity string
}

// DescribeTLS returns the negotiated parameters, and the client's certificate if it sent one.
func DescribeTLS(s tls.ConnectionState) *TLSSession {
	v := describeSuite(s.Version, s.CipherSuite)
	if len(s.PeerCertificates) > 0 {
		peer := s.PeerCertificates[0]
		v.PeerSubject, v.PeerIssuer = auth.DistinguishedName(peer.RawSubject), auth.DistinguishedName(peer.RawIssuer)
		v.PeerValidity = peer.NotBefore.UTC().Format(time.RFC3339) + " - " + peer.NotAfter.UTC().Format(time.RFC3339)
	}
	return v
}

// tlsVersions holds RabbitMQ's names for the TLS versions.
var tlsVersions = map[uint16]string{
	tls.VersionTLS10: "tlsv1", tls.VersionTLS11: "tlsv1.1", tls.VersionTLS12: "tlsv1.2", tls.VersionTLS13: "tlsv1.3",
}

// describeSuite splits a cipher suite name such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 or
// TLS_AES_128_GCM_SHA256 into its parts.
func describeSuite(version, suite uint16) *TLSSession {
	name := strings.ToLower(strings.TrimPrefix(tls.CipherSuiteName(suite), "TLS_"))
	exchange, cipher, with := strings.Cut(name, "_with_")
	if !with {
		exchange, cipher = "any", name
	}
	v := &TLSSession{Protocol: tlsVersions[version], KeyExchange: exchange, Cipher: cipher, Hash: "aead"}
	if i := strings.LastIndexByte(cipher, '_'); i > 0 && strings.HasPrefix(cipher[i+1:], "sha") {
		v.Cipher = cipher[:i]
		if !strings.Contains(cipher, "_gcm") && !strings.Contains(cipher, "poly1305") {
			v.Hash = cipher[i+1:]
		}
	}
	return v
}
