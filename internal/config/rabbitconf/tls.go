package rabbitconf

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/config/parse"
	"amqpd/internal/plumbing/pki"
	"amqpd/internal/rabbitmq"
)

// CRLCheckOf translates the values of RabbitMQ's crl_check.
func CRLCheckOf(text string) string {
	return cmp.Or(map[string]string{"false": "off", "true": "chain", "best_effort": "best-effort"}[text], text)
}

// CRLSourcesOf lists RabbitMQ's sources of revocation lists, if checking is enabled.
func CRLSourcesOf(found []rabbitmq.Entry) (string, bool) {
	var sources []string
	for _, e := range found {
		if strings.HasSuffix(e.Key, ".path") || e.Value == parse.CRLByHTTP {
			sources = append(sources, e.Value)
		}
	}
	check := ValueOf(found, ".crl_check")
	return strings.Join(sources, ","), check != "" && check != "false"
}

// IssuersOf returns a cacertfile, if it is usable. One that verifies nobody need not be.
func IssuersOf(found []rabbitmq.Entry) (string, bool) {
	return found[0].Value, pki.HasCertificates(found[0].Value)
}

// verifies reports whether RabbitMQ would verify a client's certificate.
func verifies(found []rabbitmq.Entry) bool { return ValueOf(found, ".verify") == "verify_peer" }

// demandsCertificate reports whether RabbitMQ would reject a client without a certificate. Since
// Erlang 26, verify_peer implies that unless fail_if_no_peer_cert is false.
func demandsCertificate(found []rabbitmq.Entry) bool {
	return verifies(found) && ValueOf(found, ".fail_if_no_peer_cert") != "false"
}

// missingCA replaces a cacertfile that verify_peer needs but that is not set. No file has this name,
// so the start fails.
const missingCA = "(verify_peer needs a cacertfile)"

// ClientCA returns the CA file for client certificates, but only if RabbitMQ would verify them.
func ClientCA(found []rabbitmq.Entry) (string, bool) {
	return ValueOf(found, ".cacertfile"), verifies(found)
}

// MustVerify returns demandsCertificate as the text of a boolean setting.
func MustVerify(found []rabbitmq.Entry) (string, bool) {
	return strconv.FormatBool(demandsCertificate(found)), true
}

// WebClientCA returns the CA file for HTTP clients, but only if a certificate is mandatory. An
// optional certificate says nothing about who the client is.
func WebClientCA(found []rabbitmq.Entry) (string, bool) {
	return cmp.Or(ValueOf(found, ".cacertfile"), missingCA), demandsCertificate(found)
}

// ErlangVersions are the keys of Erlang's global TLS versions, which apply if a group sets none.
const ErlangVersions = "ssl.protocol_version ssl.protocol_version.$version ssl.versions.$version"

// VersionsOf lists the versions of a group, or else Erlang's.
func VersionsOf(found []rabbitmq.Entry) (string, bool) {
	own := slices.DeleteFunc(slices.Clone(found), func(e rabbitmq.Entry) bool { return strings.HasPrefix(e.Key, "ssl.") })
	if len(own) > 0 {
		found = own
	}
	return JoinedValues(found)
}

// JoinedValues lists the values of all entries.
func JoinedValues(found []rabbitmq.Entry) (string, bool) {
	values := make([]string, len(found))
	for i, e := range found {
		values[i] = e.Value
	}
	return strings.Join(values, ","), true
}
