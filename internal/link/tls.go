package link

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/youmark/pkcs8"
)

// tlsOptions holds the TLS parameters of a URI.
type tlsOptions struct {
	caFile, certFile, keyFile string
	serverName                string // "disable" sends no name, and checks only the chain
	unverified                bool
}

// tlsConfig reads the URI's files. It runs at each connect, so renewed certificates need no restart.
func (u URI) tlsConfig() (*tls.Config, error) {
	o := u.tls
	// VerifyConnection replaces the library's check, which needs a name and ignores the common name.
	config := &tls.Config{ServerName: cmp.Or(o.serverName, u.Host), InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
	if o.caFile != "" {
		text, err := readPEM(o.caFile)
		if err != nil {
			return nil, fmt.Errorf("cacertfile: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("cacertfile: %s holds no certificate", o.caFile)
		}
	}
	if o.certFile != "" {
		pair, err := loadKeyPair(o.certFile, cmp.Or(o.keyFile, o.certFile), u.secrets.keyPassword)
		if err != nil {
			return nil, fmt.Errorf("certfile and keyfile: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	if o.serverName == "disable" {
		config.ServerName = ""
	}
	if !o.unverified {
		config.VerifyConnection = func(s tls.ConnectionState) error {
			return verify(s.PeerCertificates, config.RootCAs, config.ServerName)
		}
	}
	return config, nil
}

// verify checks a server's certificate, and that it has the name unless that is "". As in RabbitMQ, a certificate
// without alternative names may have it as its common name, but here only if the URI names its CA.
func verify(chain []*x509.Certificate, roots *x509.CertPool, name string) error {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), DNSName: name}
	if leaf := chain[0]; roots != nil && len(leaf.DNSNames)+len(leaf.IPAddresses) == 0 && strings.EqualFold(leaf.Subject.CommonName, name) {
		options.DNSName = ""
	}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(options)
	return err
}

// maxPEM is the size in bytes of the largest file that a URI may name.
const maxPEM = 4 << 20

// readPEM reads a file that a URI names. A device or a named pipe could be read without end.
func readPEM(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > maxPEM) {
		return nil, fmt.Errorf("%s is not a regular file of at most %d bytes", path, maxPEM)
	}
	return os.ReadFile(path)
}

func loadKeyPair(certFile, keyFile, password string) (tls.Certificate, error) {
	cert, certErr := readPEM(certFile)
	key, keyErr := readPEM(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	for block, rest := pem.Decode(key); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "ENCRYPTED PRIVATE KEY" {
			continue
		}
		private, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(password))
		if err != nil {
			return tls.Certificate{}, errors.New("the parameter password does not decrypt the key")
		}
		der, err := x509.MarshalPKCS8PrivateKey(private)
		if err != nil {
			return tls.Certificate{}, err
		}
		key = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	}
	return tls.X509KeyPair(cert, key)
}
