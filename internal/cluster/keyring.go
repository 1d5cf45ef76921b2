package cluster

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"sync/atomic"
	"time"
)

// Credentials configures how a node authenticates itself and its peers.
type Credentials struct {
	// Secrets lists the accepted secrets. The node tries them in order when it connects, so two nodes
	// can communicate as long as they share one.
	Secrets []string
	// Certificate is presented both as client and as server. If it is nil, a self-signed certificate
	// is used.
	Certificate *tls.Certificate
	// Authorities, if set, lists the CAs that must have signed every peer's certificate, in addition
	// to the peer knowing a secret. Names and key usages are not checked, because nodes are identified
	// by ID and act as both client and server.
	Authorities *x509.CertPool
	// MaxChain is the maximum length of a peer's certificate chain, including the leaf and the CA. 0
	// means no limit.
	MaxChain int
	// Check, if set, verifies a peer's certificates in place of Authorities and MaxChain. It needs Authorities.
	Check func(chain []*x509.Certificate) error
}

// Verify checks a certificate chain, leaf first, against the Authorities.
func (c Credentials) Verify(chain []*x509.Certificate) error {
	if c.Authorities == nil {
		return nil
	}
	if c.Check != nil {
		return c.Check(chain)
	}
	if len(chain) == 0 {
		return errors.New("there is no certificate")
	}
	options := x509.VerifyOptions{Roots: c.Authorities, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	paths, err := chain[0].Verify(options)
	if err == nil && c.MaxChain > 0 && !slices.ContainsFunc(paths, func(path []*x509.Certificate) bool { return len(path) <= c.MaxChain }) {
		return errors.New("its chain has too many intermediate certificates")
	}
	return err
}

// Keyring holds the current Credentials. They can be replaced while a node is running: new connections
// use the new credentials, and established connections stay open.
type Keyring struct {
	keys    atomic.Pointer[[]*keys]
	changed notifier
}

// NewKeyring returns a keyring that holds c.
func NewKeyring(c Credentials) (*Keyring, error) {
	r := &Keyring{}
	if err := r.Set(c); err != nil {
		return nil, err
	}
	return r, nil
}

// Set replaces the credentials. On error, the old ones stay in effect.
func (r *Keyring) Set(c Credentials) error {
	if len(c.Secrets) == 0 || slices.Contains(c.Secrets, "") {
		return errors.New("a cluster needs a secret that all its nodes share")
	}
	config, err := c.tlsConfig()
	if err != nil {
		return err
	}
	var all []*keys
	for i, secret := range c.Secrets {
		if slices.Index(c.Secrets, secret) < i {
			continue
		}
		k, err := deriveKeys(secret)
		if err != nil {
			return err
		}
		k.tls = config
		all = append(all, k)
	}
	r.keys.Store(&all)
	r.changed.notify()
	return nil
}

// all returns the keys of each secret, in the order of Credentials.Secrets.
func (r *Keyring) all() []*keys { return *r.keys.Load() }

// labelled returns the keys with the given label, or none if that secret has been removed.
func (r *Keyring) labelled(label string) []*keys {
	return slices.DeleteFunc(slices.Clone(r.all()), func(k *keys) bool { return k.label != label })
}

// verifies reports whether peers must present a certificate.
func (r *Keyring) verifies() bool { return r.all()[0].tls.ClientAuth != tls.NoClientCert }

// keys holds the keys derived from one secret.
type keys struct {
	proof  []byte
	gossip []byte      // encrypts memberlist's messages
	label  string      // prefixes gossip messages, so that foreign packets are dropped unread
	tls    *tls.Config // used by both client and server
}

func deriveKeys(secret string) (*keys, error) {
	k := &keys{}
	var label []byte
	for purpose, key := range map[string]*[]byte{"connections": &k.proof, "gossip": &k.gossip, "label": &label} {
		var err error
		if *key, err = hkdf.Key(sha256.New, []byte(secret), nil, "amqpd cluster "+purpose, 32); err != nil {
			return nil, err
		}
	}
	k.label = fmt.Sprintf("%x", label[:8])
	return k, nil
}

// errCertificate means that a peer's certificate failed verification against the Authorities.
var errCertificate = errors.New("its certificate is not accepted")

func (c Credentials) tlsConfig() (*tls.Config, error) {
	if c.Certificate == nil {
		var err error
		if c.Certificate, err = selfSigned(); err != nil {
			return nil, err
		}
	}
	config := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{*c.Certificate},
		SessionTicketsDisabled: true,
		InsecureSkipVerify:     true, // the handshake proofs are bound to the session, and VerifyConnection checks the chain
		VerifyConnection: func(state tls.ConnectionState) error {
			if err := c.Verify(state.PeerCertificates); err != nil {
				return fmt.Errorf("%w: %w", errCertificate, err)
			}
			return nil
		},
	}
	if c.Authorities != nil {
		config.ClientAuth = tls.RequestClientCert // VerifyConnection rejects a client without a certificate
	}
	return config, nil
}

func selfSigned() (*tls.Certificate, error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(100, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, err
}
