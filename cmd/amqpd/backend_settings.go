package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"amqpd/rabbitmq"
)

// backendSettings say where users come from.
type backendSettings struct {
	chain, httpChain []backendStep
	options          map[string]backendOptions // by the key of their setting
}

// backendStep names the backends that authenticate and authorize.
type backendStep struct{ authn, authz string }

// backendOptions are the options of one backend, by RabbitMQ's keys without their prefix.
type backendOptions map[string]string

// backendNames are the backends that a chain may name.
var backendNames = []string{"internal", "http", "ldap", "oauth2", "cache"}

const clientTLSOptions = `cacertfile certfile keyfile password verify depth sni server_name_indication versions.$n ciphers.$n
	crl_check crl_sources.$n crl_sources.$n.path`

// The options of a resource server and of an identity provider in the backend oauth2.
const (
	serverOptions = "verify_aud scope_prefix additional_scopes_key scope_aliases.* preferred_username_claims.$n resource_server_type"
	signerOptions = `issuer jwks_uri signing_keys.* default_key algorithms.$n discovery_endpoint_path discovery_endpoint_params.$name
		authorization_endpoint token_endpoint https.cacertfile https.peer_verification https.verify https.depth https.crl_check https.crl_sources.$n.path`
)

// backendRows configure the login backends. docs/logins.md explains their options.
var backendRows = []setting{
	chainRow("auth-backends", "auth_backends", "internal", func(c *config) *[]backendStep { return &c.backends.chain },
		"where logins are tried, in order: internal, http, ldap, oauth2 or cache; with ldap+internal the first checks the password and the second gives the rights"),
	chainRow("http-auth-backends", "http_dispatch.auth_backends", "", func(c *config) *[]backendStep { return &c.backends.httpChain },
		"the same for the management API and the metrics; empty means auth-backends"),
	optionsRow("auth-http", "auth_http.", "the backend http", `http_method user_path vhost_path resource_path topic_path request_timeout connection_timeout `+
		keysBelow("ssl_options", clientTLSOptions)),
	optionsRow("auth-cache", "auth_cache.", "the backend cache", "cached_backend cached_backend.authn cached_backend.authz cache_ttl cache_refusals"),
	optionsRow("auth-ldap", "auth_ldap.", "the backend ldap", `servers servers.$n port use_ssl use_starttls timeout connection_pool_size idle_timeout
		user_dn_pattern user_bind_pattern dn_lookup_attribute dn_lookup_base group_lookup_base dn_lookup_bind dn_lookup_bind.user_dn dn_lookup_bind.password
		other_bind other_bind.user_dn other_bind.password queries.vhost_access queries.resource_access queries.topic_access queries.tags `+
		keysBelow("ssl_options", clientTLSOptions)),
	optionsRow("auth-oauth2", "auth_oauth2.", "the backend oauth2", "resource_server_id jwks_url default_oauth_provider "+serverOptions+" "+signerOptions+" "+
		keysBelow("resource_servers.$name", "id oauth_provider_id "+serverOptions)+" "+keysBelow("oauth_providers.$name", signerOptions)),
	optionsRow("http-oauth", "management.oauth_", "the console's login at an identity provider", `enabled client_id client_secret scopes provider_url metadata_url
		disable_basic_auth authorization_endpoint_params.$name token_endpoint_params.$name `+
		keysBelow("resource_servers.$name", `id label disabled oauth_client_id oauth_client_secret oauth_scopes oauth_provider_url oauth_metadata_url
			oauth_authorization_endpoint_params.$name oauth_token_endpoint_params.$name`)),
	optionsRow("link-tls", "amqp_client.ssl_options.", "TLS for all shovels and federation links", clientTLSOptions),
}

// chainRow returns the setting for a chain of backends.
func chainRow(key, rabbit, def string, field func(*config) *[]backendStep, doc string) setting {
	return setting{
		key: key, kind: "list", def: def, changes: atStart, doc: doc,
		rabbit: rabbitKeys{keys: rabbit + " " + keysBelow(rabbit, "$n $n.authn $n.authz"), text: func(found []rabbitmq.Entry) (string, bool) {
			if found[0].Key == rabbit { // an empty Erlang list: for AMQP it refuses everyone, for HTTP it means AMQP's chain
				return "none", def != ""
			}
			return chainOf(found, rabbit), true
		}},
		set: into(field, func(text string) ([]backendStep, error) { return backendChain(cmp.Or(text, def)) }),
	}
}

// backendName returns the short name of a backend that may be given as an Erlang module.
func backendName(name string) string {
	if name == "oauth" {
		return "oauth2"
	}
	return strings.TrimPrefix(name, "rabbit_auth_backend_")
}

// knownBackend reports whether amqpd has a backend.
func knownBackend(name string) bool { return slices.Contains(backendNames, backendName(name)) }

// noSuchBackend is the warning for a later step of a chain that chainOf drops.
const noSuchBackend = "amqpd has no such login backend, so it and those after it admit nobody"

// chainOf converts RabbitMQ's numbered keys. The chain ends before a later backend that amqpd lacks,
// which could only have admitted more users.
func chainOf(found []rabbitmq.Entry, prefix string) string {
	steps := map[int]backendStep{}
	for _, e := range found {
		number, role, _ := strings.Cut(strings.TrimPrefix(e.Key, prefix+"."), ".")
		n, _ := strconv.Atoi(number)
		step := steps[n]
		if role == "authz" {
			step.authz = backendName(e.Value)
		} else {
			step.authn = backendName(e.Value)
		}
		steps[n] = step
	}
	var texts []string
	for i, n := range slices.Sorted(maps.Keys(steps)) {
		authn, authz := cmp.Or(steps[n].authn, steps[n].authz), cmp.Or(steps[n].authz, steps[n].authn)
		if !knownBackend(authn) || !knownBackend(authz) {
			if i == 0 { // for the error. A list of Erlang modules, all of which must agree, must not turn into several steps
				return strings.ReplaceAll(authn+"+"+authz, ",", " and ")
			}
			break
		}
		texts = append(texts, strings.Join(slices.Compact([]string{authn, authz}), "+"))
	}
	return strings.Join(texts, ",")
}

// backendChain parses a list such as internal,ldap+internal.
func backendChain(text string) (chain []backendStep, err error) {
	for _, item := range list(text) {
		authn, authz, _ := strings.Cut(item, "+")
		step := backendStep{backendName(authn), backendName(cmp.Or(authz, authn))}
		if !knownBackend(step.authn) || !knownBackend(step.authz) {
			return nil, fmt.Errorf("names a login backend that is not one of %s", strings.Join(backendNames, ", "))
		}
		chain = append(chain, step)
	}
	return chain, nil
}

// optionsRow returns the setting for the options of a backend. They are checked only if it is used.
func optionsRow(key, prefix, what, names string) setting {
	patterns := strings.Fields(names)
	known := func(name string) bool {
		return slices.ContainsFunc(patterns, func(p string) bool { return rabbitmq.Match(p, name) })
	}
	return setting{
		key: key, kind: "JSON", changes: atStart, secret: true, censor: func(text string) string { return censorOptions(text, known) },
		doc: "options of " + what + ", as a JSON object with the keys that follow `" + prefix + "` in RabbitMQ's configuration",
		rabbit: rabbitKeys{keys: prefix + strings.Join(patterns, " "+prefix), text: func(found []rabbitmq.Entry) (string, bool) {
			o := backendOptions{}
			for _, e := range found {
				o[strings.TrimPrefix(e.Key, prefix)] = e.Value
			}
			return jsonText(o), true
		}},
		set: func(c *config, text string) error {
			o, err := parseOptions(text)
			for name := range o {
				if !known(name) {
					return fmt.Errorf("has the unknown option %s; %s", name, suggest("", name, patterns, "see docs/logins.md"))
				}
			}
			if c.backends.options == nil {
				c.backends.options = map[string]backendOptions{}
			}
			c.backends.options[key] = o
			return err
		},
	}
}

// parseOptions reads a JSON object of single values.
func parseOptions(text string) (backendOptions, error) {
	var values map[string]json.RawMessage
	if json.Unmarshal([]byte(cmp.Or(text, "{}")), &values) != nil {
		return nil, errors.New("is not a JSON object")
	}
	o := backendOptions{}
	for name, raw := range values {
		value := string(raw)
		if json.Unmarshal(raw, &value) != nil && (raw[0] == '{' || raw[0] == '[') {
			return nil, fmt.Errorf("has the option %s, which is not a single value", name)
		}
		o[name] = value
	}
	return o, nil
}

// censorOptions hides passwords and keys, and all that may be one because it is mistyped.
func censorOptions(text string, known func(name string) bool) string {
	const hidden = "********"
	o, err := parseOptions(text)
	if err != nil {
		return hidden
	}
	for name, value := range o {
		switch _, badURL := url.Parse(value); {
		case !known(name), badURL != nil && strings.Contains(value, "://"),
			strings.Contains(name, "pass"), strings.Contains(name, "secret"), strings.Contains(name, "_params."), strings.HasSuffix(name, "_bind"),
			strings.Contains(name, "signing_keys.") && !strings.HasPrefix(value, "/"):
			o[name] = hidden
		default:
			o[name] = withoutSecrets(value)
		}
	}
	return jsonText(o)
}

// logins builds the login backends.
func (c *config) logins(log *slog.Logger) (*logins, error) {
	return openLogins(c.backends, c.source, c.unused, log)
}
