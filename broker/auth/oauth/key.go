package oauth

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"

	"github.com/MicahParks/jwkset"
)

// Key verifies signatures.
type Key struct {
	key       any    // a public key, or the bytes of a shared secret
	algorithm string // "" for any that fits the key
}

// ParseKey reads a public key or a certificate in PEM, or a JSON web key.
func ParseKey(text []byte) (k Key, err error) {
	switch block, _ := pem.Decode(text); {
	case bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")):
		return parseJWK(text, true)
	case block == nil:
		err = errors.New("is neither PEM nor JSON")
	case block.Type == "CERTIFICATE":
		var c *x509.Certificate
		if c, err = x509.ParseCertificate(block.Bytes); err == nil {
			k.key = c.PublicKey
		}
	case block.Type == "RSA PUBLIC KEY":
		k.key, err = x509.ParsePKCS1PublicKey(block.Bytes)
	case block.Type == "PUBLIC KEY":
		k.key, err = x509.ParsePKIXPublicKey(block.Bytes)
	default:
		err = errors.New("is neither a public key nor a certificate")
	}
	return k, err
}

// parseJWK reads a JSON web key. A shared secret is accepted only if secret is set: one that a provider
// publishes is known to everybody.
func parseJWK(text []byte, secret bool) (Key, error) {
	var m jwkset.JWKMarshal
	if json.Unmarshal(text, &m) != nil || m.USE == jwkset.UseEnc {
		return Key{}, errors.New("is not a JSON web key for signatures")
	}
	m.X5C = nil // the key's own numbers are enough
	jwk, err := jwkset.NewJWKFromMarshal(m, jwkset.JWKMarshalOptions{Private: secret}, jwkset.JWKValidateOptions{SkipAll: true})
	if err != nil {
		return Key{}, errors.New("is not a JSON web key of a supported type")
	}
	key := jwk.Key()
	if private, is := key.(crypto.Signer); is {
		key = private.Public()
	}
	return Key{key, string(m.ALG)}, nil
}
