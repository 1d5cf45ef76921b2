package main

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"amqpd/internal/pki"
	"amqpd/rabbitmq"
)

// crlChecks are the ways to check for revocation.
var crlChecks = []choice[pki.CRLCheck]{means("off", pki.CRLOff), means("peer", pki.CRLPeer), means("chain", pki.CRLChain), means("best-effort", pki.CRLBestEffort)}

// crlCheckOf translates the values of RabbitMQ's crl_check.
func crlCheckOf(text string) string {
	return cmp.Or(map[string]string{"false": "off", "true": "chain", "best_effort": "best-effort"}[text], text)
}

// crlByHTTP represents RabbitMQ's source "http" in tls-crl.
const crlByHTTP = "http"

// crlSourcesOf lists RabbitMQ's sources of revocation lists, if checking is enabled.
func crlSourcesOf(found []rabbitmq.Entry) (string, bool) {
	var sources []string
	for _, e := range found {
		if strings.HasSuffix(e.Key, ".path") || e.Value == crlByHTTP {
			sources = append(sources, e.Value)
		}
	}
	check := valueOf(found, ".crl_check")
	return strings.Join(sources, ","), check != "" && check != "false"
}

// crlPaths parses a list of files and directories.
func crlPaths(text string) ([]string, error) {
	paths := list(text)
	if slices.Contains(paths, crlByHTTP) {
		return nil, errors.New("asks crl_check to fetch revocation lists over HTTP, which amqpd does not do; download them into a directory and name that as the only source")
	}
	return paths, nil
}

// revocationRows returns the group's settings for revocation lists.
func (g tlsGroup) revocationRows() []setting {
	return []setting{
		{
			key: g.prefix + "crl-check", kind: "off|peer|chain|best-effort", def: "off", changes: g.changes,
			doc: "reject peers with a revoked certificate: peer checks the peer's certificate " +
				"and chain also the intermediate ones, and both need a current list from each issuer; best-effort checks the " +
				"chain against the available lists",
			rabbit: rabbitKeys{keys: g.keys("crl_check"), text: each(crlCheckOf)},
			set:    into(func(c *config) *pki.CRLCheck { return &g.field(c).revocation }, oneOf(crlChecks)),
		},
		{
			key: g.prefix + "crl", kind: "list", changes: g.changes,
			doc:    "files with revocation lists in PEM or DER, or directories of them; a changed file is reread at the next handshake",
			rabbit: rabbitKeys{keys: g.keys("crl_sources.$index crl_sources.$index.path crl_check"), text: crlSourcesOf},
			set:    into(func(c *config) *[]string { return &g.field(c).crl }, crlPaths),
		},
	}
}
