package config

import (
	"errors"
	"log/slog"

	"amqpd/internal/cluster"
	"amqpd/internal/config/rabbitconf"
	"amqpd/internal/plumbing/pki"
	"amqpd/internal/rabbitmq"
)

// shortSecret is the length in bytes below which a secret gets a warning. An attacker who records one
// handshake can guess the secret offline.
const shortSecret = 16

// Credentials reads the files of the cluster-tls settings. It warns about short secrets and about a
// certificate that peers will reject.
func (s *ClusterSettings) Credentials(log *slog.Logger) (c cluster.Credentials, m *pki.Material, err error) {
	c.Secrets = append([]string{s.Secret}, s.ExtraSecrets...)
	for _, secret := range c.Secrets {
		if len(secret) < shortSecret {
			log.Warn("a cluster secret (cluster-secret, RabbitMQ's cookie) is short; anyone who guesses it has full access. Generate one with: openssl rand -base64 32",
				"length", len(secret), "at_least", shortSecret)
		}
	}
	if s.TLS.Revocation != pki.CRLOff && s.TLS.CA == "" {
		return c, nil, errors.New("cluster-tls-crl-check needs cluster-tls-ca")
	}
	if s.TLS.Cert == "" {
		return c, nil, nil
	}
	m, err = pki.Load(s.TLS.Options(clusterTLS.Prefix, clusterTLS.Prefix))
	if err != nil {
		return c, nil, err
	}
	c.Certificate, c.Authorities, c.Check = m.Pair, m.Pool, m.VerifyNode
	if err := c.Verify(m.Chain); err != nil {
		log.Warn("nodes with the same cluster-tls-ca will refuse this node's certificate", "file", s.TLS.Cert, "error", err)
	}
	return c, m, nil
}

// distributionKeys are Erlang's options for TLS between nodes.
const distributionKeys = "proto_dist ssl_dist.$side.certfile ssl_dist.$side.keyfile ssl_dist.$side.password " +
	"ssl_dist.$side.cacertfile ssl_dist.$side.verify ssl_dist.$side.depth"

// distribution maps one of these options to a setting. Their errors are reported under
// cluster-encrypt; see encryptsDistribution.
func distribution(option func(rabbitmq.DistributionTLS) string) rabbitKeys {
	return rabbitKeys{keys: distributionKeys, text: func(found []rabbitmq.Entry) (string, bool) {
		d, _ := rabbitmq.Conf(found).DistributionTLS("server")
		return option(d), option(d) != ""
	}}
}

// encryptsDistribution returns "true" if -proto_dist selects TLS. If the TLS options contradict each
// other it returns the error text, which is not a valid boolean and so aborts the start.
func encryptsDistribution(found []rabbitmq.Entry) (string, bool) {
	if _, err := rabbitmq.Conf(found).DistributionTLS("server"); err != nil {
		return err.Error(), true
	}
	return "true", rabbitconf.ValueOf(found, "proto_dist") != ""
}
