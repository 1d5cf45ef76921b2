package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/youmark/pkcs8"

	"amqpd/textfile"
)

// readPEM reads a PEM file, tolerating any editor's encoding and line endings.
func readPEM(path string) ([]byte, error) {
	text, err := textfile.Read(path)
	if !bytes.Contains(text, []byte("\n")) {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	return text, err
}

// readPair reads a certificate and its key. prefix names their settings in errors.
func readPair(prefix, certFile, keyFile, password string) (none tls.Certificate, err error) {
	cert, err := readPEM(certFile)
	if err != nil {
		return none, fmt.Errorf("%scert: cannot read %s: %w", prefix, certFile, plainCause(err))
	}
	key, err := readPEM(keyFile)
	if err != nil {
		return none, fmt.Errorf("%skey: cannot read %s: %w", prefix, keyFile, plainCause(err))
	}
	key, err = decryptKey(key, password)
	switch {
	case errors.Is(err, errNoPassword):
		return none, fmt.Errorf("%skey: %s has a password; set %skey-password", prefix, keyFile, prefix)
	case err != nil:
		return none, fmt.Errorf("%skey-password does not open %s: %w", prefix, keyFile, err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return none, fmt.Errorf("%scert %s and %skey %s are not a certificate and its key: %w", prefix, certFile, prefix, keyFile, err)
	}
	return pair, nil
}

var errNoPassword = errors.New("the key has a password")

// decryptKey decrypts the key in a PEM text, or returns the text unchanged if it is not encrypted. It
// supports PKCS #8 and the older format with a DEK-Info header.
func decryptKey(text []byte, password string) ([]byte, error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		legacy := strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED")
		switch {
		case !legacy && block.Type != "ENCRYPTED PRIVATE KEY":
			continue
		case password == "":
			return nil, errNoPassword
		case legacy:
			der, err := x509.DecryptPEMBlock(block, []byte(password)) //nolint:staticcheck // the format is weak, and people have such keys
			return pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: der}), err
		}
		key, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(password))
		if err != nil {
			return nil, err
		}
		der, err := x509.MarshalPKCS8PrivateKey(key)
		return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
	}
	return text, nil
}

// readCAs reads the CA certificates in a PEM file. key names the setting in errors.
func readCAs(key, path string) (*x509.CertPool, error) {
	text, err := readPEM(path)
	if err != nil {
		return nil, fmt.Errorf("%s: cannot read %s: %w", key, path, plainCause(err))
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s: %s holds no certificate in PEM form", key, path)
	}
	return pool, nil
}
