package amqpclient

import (
	"cmp"
	"crypto/tls"

	"amqpd/internal/plumbing/pki"
)

// tlsOptions holds the TLS parameters of a URI. Those that it lacks are empty.
type tlsOptions struct {
	caFile, certFile, keyFile string
	serverName, verify        string
	depth                     *int
}

// tlsConfig reads the files of the node's options, overridden by the URI's. It runs at each connect, so renewed
// certificates need no restart.
func (u URI) tlsConfig(o pki.Options) (*tls.Config, error) {
	own := u.tls
	o.CA, o.Cert, o.Key = cmp.Or(own.caFile, o.CA), cmp.Or(own.certFile, o.Cert), cmp.Or(own.keyFile, own.certFile, o.Key)
	o.Password, o.ServerName, o.Depth = cmp.Or(u.secrets.keyPassword, o.Password), cmp.Or(own.serverName, o.ServerName), cmp.Or(own.depth, o.Depth)
	if own.verify != "" {
		o.Unverified = own.verify == "verify_none"
	}
	o.Names = pki.ErlangNames("")
	m, err := pki.Load(o)
	if err != nil {
		return nil, err
	}
	return m.Client(u.Host), nil
}
