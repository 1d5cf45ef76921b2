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

// Credentials are what a node proves itself with, and what it demands of others.
type Credentials struct {
	// Secrets are all accepted. The node tries them in this order when it connects, so two nodes can talk as long
	// as they have one in common.
	Secrets []string
	// Certificate is shown in both directions. Nil means a self-signed one.
	Certificate *tls.Certificate
	// Authorities, if given, must have signed the certificate of every peer, in addition to its knowing a secret.
	// Names and key usages are not checked: nodes are known by ID, and each is both client and server.
	Authorities *x509.CertPool
	// MaxChain is how many certificates a peer's chain may have, its own and the authority's included. 0 is any.
	MaxChain int
}

// Verify checks a certificate chain, leaf first, against the Authorities.
func (c Credentials) Verify(chain []*x509.Certificate) error {
	if c.Authorities == nil {
		return nil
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

// Keyring holds the Credentials in force. They may be replaced while a node uses them: new connections get the
// new ones, and established connections stay open.
type Keyring struct {
	keys    atomic.Pointer[[]*keys]
	changed bell
}

// NewKeyring returns a keyring with c in force.
func NewKeyring(c Credentials) (*Keyring, error) {
	r := &Keyring{}
	if err := r.Set(c); err != nil {
		return nil, err
	}
	return r, nil
}

// Set replaces the credentials. After an error the old ones stay in force.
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
	r.changed.ring()
	return nil
}

// all returns the keys of each secret, in the order of Credentials.Secrets.
func (r *Keyring) all() []*keys { return *r.keys.Load() }

// labelled returns the keys with a label, or none if their secret has been withdrawn.
func (r *Keyring) labelled(label string) []*keys {
	return slices.DeleteFunc(slices.Clone(r.all()), func(k *keys) bool { return k.label != label })
}

// verifies reports whether peers must show a certificate.
func (r *Keyring) verifies() bool { return r.all()[0].tls.ClientAuth != tls.NoClientCert }

// keys are derived from one secret.
type keys struct {
	proof  []byte
	gossip []byte      // encrypts memberlist's messages
	label  string      // begins them, so that what strangers send is dropped unread
	tls    *tls.Config // for both ends of a connection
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

// errCertificate marks a peer whose certificate the Authorities do not vouch for.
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
		InsecureSkipVerify:     true, // the proofs of the handshake are bound to the session; VerifyConnection does the rest
		VerifyConnection: func(state tls.ConnectionState) error {
			if err := c.Verify(state.PeerCertificates); err != nil {
				return fmt.Errorf("%w: %w", errCertificate, err)
			}
			return nil
		},
	}
	if c.Authorities != nil {
		config.ClientAuth = tls.RequestClientCert // VerifyConnection refuses a client without one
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
