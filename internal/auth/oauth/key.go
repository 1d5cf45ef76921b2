package oauth

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"regexp"

	"github.com/MicahParks/jwkset"
)

// Key verifies signatures.
type Key struct {
	key       any    // a public key, or the bytes of a shared secret
	algorithm string // "" for any that fits the key
}

// indent matches the blanks before the lines of a key that is written into a configuration file.
var indent = regexp.MustCompile(`(?m)^[ \t]+`)

// uaaAlgorithms maps the names in the keys of Cloud Foundry's UAA to the standard ones.
var uaaAlgorithms = map[string]string{
	"HMACSHA256": "HS256", "HMACSHA384": "HS384", "HMACSHA512": "HS512", "SHA256withRSA": "RS256", "SHA512withRSA": "RS512",
}

// ParseKey reads a public key or a certificate in PEM, or a JSON web key.
func ParseKey(text []byte) (k Key, err error) {
	switch block, _ := pem.Decode(indent.ReplaceAll(text, nil)); {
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
	var m struct {
		jwkset.JWKMarshal
		Value string          `json:"value"` // the secret of a key of UAA's type MAC
		X5C   json.RawMessage `json:"x5c"`   // hides the certificates, in any form: the key's own numbers are enough
	}
	if json.Unmarshal(text, &m) != nil || m.USE == jwkset.UseEnc {
		return Key{}, errors.New("is not a JSON web key for signatures")
	}
	algorithm := cmp.Or(uaaAlgorithms[string(m.ALG)], string(m.ALG))
	if algorithm == string(m.KTY) { // some providers give the type of the key, such as RSA
		algorithm = ""
	}
	if m.KTY == "MAC" && m.Value != "" && secret {
		return Key{[]byte(m.Value), algorithm}, nil
	}
	jwk, err := jwkset.NewJWKFromMarshal(m.JWKMarshal, jwkset.JWKReadOptions{Private: secret, Validate: jwkset.JWKValidateOptions{SkipAll: true}})
	if err != nil {
		return Key{}, errors.New("is not a JSON web key of a supported type")
	}
	key := jwk.Key()
	if private, is := key.(crypto.Signer); is {
		key = private.Public()
	}
	return Key{key, algorithm}, nil
}
