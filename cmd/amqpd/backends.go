package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"amqpd/broker/auth"
	"amqpd/broker/auth/httpauth"
	"amqpd/broker/auth/ldap"
	"amqpd/broker/auth/oauth"
	"amqpd/mgmt"
	"amqpd/rabbitmq"
)

// backendTimeout is the default limit for one request to a login backend.
const backendTimeout = 15 * time.Second

// logins are the login backends of a node.
type logins struct {
	chain, httpChain auth.Chain
	signOn           *mgmt.SignOn // nil if the console has no login at a provider

	c        *config
	log      *slog.Logger
	services map[string]*auth.Service // by name; both chains share them
	answers  *auth.Answers
	err      error // the first error in the options
}

// openLogins builds the backends that the chains name. It reads their files and contacts nothing.
func openLogins(c *config, log *slog.Logger) (*logins, error) {
	l := &logins{c: c, log: log, services: map[string]*auth.Service{}}
	if l.chain = l.build(c.backends.chain); l.err != nil {
		return nil, fmt.Errorf("%s: %w", c.sources["auth-backends"], l.err)
	}
	if l.httpChain = l.build(c.backends.httpChain); l.err != nil {
		return nil, fmt.Errorf("%s: %w", c.sources["http-auth-backends"], l.err)
	}
	if len(l.chain) == 1 && l.chain[0] == (auth.Step{}) {
		l.chain = nil
	}
	l.read("http-oauth", "management.oauth_", func(r *optionReader) {
		if option(r, "enabled", "false", yesOrNo) && l.services["oauth2"] != nil {
			l.signOn = l.newSignOn(r)
		}
	})
	return l, l.err
}

func (l *logins) build(steps []backendStep) (chain auth.Chain) {
	for _, s := range steps {
		chain = append(chain, auth.Step{Authn: l.source(s.authn, "authn"), Authz: l.source(s.authz, "authz")})
	}
	return chain
}

// read passes the options of a setting to f. An option that amqpd lacks may restrict access, and is an error.
func (l *logins) read(key, prefix string, f func(*optionReader)) {
	r := &optionReader{values: l.c.backends.options[key], prefix: prefix}
	for _, k := range l.c.unused {
		if name, is := strings.CutPrefix(k.key, prefix); is && k.why == rabbitmq.NotInBackend {
			r.fail(name, fmt.Errorf("in %s may restrict access and cannot be obeyed: amqpd has no such option", k.place))
		}
	}
	f(r)
	l.err = cmp.Or(l.err, r.err)
}

// source returns a backend in its role, which is "authn" or "authz".
func (l *logins) source(name, role string) (s auth.Source) {
	switch {
	case name == "internal":
		return s
	case name == "cache":
		l.read("auth-cache", "auth_cache.", func(r *optionReader) { s = l.cached(r, role) })
		return s
	case l.services[name] == nil:
		service := &auth.Service{Name: name, Timeout: backendTimeout, Log: l.log}
		l.services[name] = service
		l.read("auth-"+name, "auth_"+name+".", func(r *optionReader) { backendBuilders[name](r, service) })
	}
	return auth.Source{Service: l.services[name]}
}

func (l *logins) cached(r *optionReader, role string) auth.Source {
	name := backendName(firstOf(r.values["cached_backend."+role], r.values["cached_backend"], r.values["cached_backend.authn"], "internal"))
	if !knownBackend(name) || name == "cache" {
		r.fail("cached_backend", errors.New("is not one of internal, http, ldap, oauth2"))
		return auth.Source{}
	}
	if l.answers == nil {
		l.answers = auth.NewAnswers(r.millis("cache_ttl", 15*time.Second), option(r, "cache_refusals", "false", yesOrNo))
	}
	s := l.source(name, role)
	if s.Service != nil { // the cluster's own users are in memory
		s.Answers = l.answers
	}
	return s
}

// backendBuilders give a service its backend.
var backendBuilders = map[string]func(*optionReader, *auth.Service){"http": buildHTTP, "ldap": buildLDAP, "oauth2": buildOAuth}

func buildHTTP(r *optionReader, s *auth.Service) {
	path := func(name string) *url.URL {
		return option(r, name, "", func(text string) (*url.URL, error) {
			if text == "" {
				return nil, nil
			}
			u, err := url.Parse(text)
			if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
				return nil, errors.New("is not an http or https URL")
			}
			return u, nil
		})
	}
	b := &httpauth.Backend{
		User: path("user_path"), Vhost: path("vhost_path"), Resource: path("resource_path"), Topic: path("topic_path"),
		Post:      option(r, "http_method", "get", oneOf([]choice[bool]{{"get", false}, {"post", true}})),
		Transport: r.transport("ssl_options", r.millis("connection_timeout", backendTimeout)),
	}
	if b.User == nil {
		r.fail("user_path", errNotSet)
	}
	s.Backend, s.Timeout = b, r.millis("request_timeout", backendTimeout)
}

func buildLDAP(r *optionReader, s *auth.Service) {
	pool := &ldap.Pool{
		StartTLS: option(r, "use_starttls", "false", yesOrNo), IdleTimeout: r.millis("idle_timeout", 5*time.Minute),
		MaxIdle: int(option(r, "connection_pool_size", "64", number[uint16](0, 65535))),
	}
	if ssl := option(r, "use_ssl", "false", yesOrNo); ssl || pool.StartTLS {
		pool.TLS, pool.StartTLS = r.tls("ssl_options"), !ssl
	}
	port := strconv.Itoa(int(option(r, "port", "389", number[uint16](1, 65535))))
	for _, host := range append(list(r.text("servers")), r.list("servers")...) {
		pool.Servers = append(pool.Servers, net.JoinHostPort(host, port))
	}
	if pool.Servers == nil {
		r.fail("servers", errNotSet)
	}
	query := func(name string) ldap.Query {
		if _, set := r.values[name]; !set {
			return nil
		}
		return option(r, name, "", readable(ldap.ParseQuery))
	}
	b := &ldap.Backend{
		Directory: pool, DNPattern: firstOf(r.text("user_dn_pattern"), "${username}"), BindPattern: r.text("user_bind_pattern"),
		LookupAttribute: r.text("dn_lookup_attribute"), LookupBase: r.text("dn_lookup_base"),
		GroupBase: firstOf(r.text("group_lookup_base"), r.text("dn_lookup_base")),
		LookupAs:  ldapAccount(r, "dn_lookup_bind"), QueryAs: ldapAccount(r, "other_bind"),
		Vhost: query("queries.vhost_access"), Resource: query("queries.resource_access"), Topic: query("queries.topic_access"),
		Tags: option(r, "queries.tags", "[]", readable(ldap.ParseTagQueries)),
	}
	if b.LookupAttribute != "" && b.LookupBase == "" {
		r.fail("dn_lookup_base", errNotSet)
	}
	s.Backend, s.Timeout = b, r.millis("timeout", backendTimeout)
}

// readable words a parser's error as the end of a sentence about an option.
func readable[T any](parse func(string) (T, error)) func(string) (T, error) {
	return func(text string) (T, error) {
		v, err := parse(text)
		if err != nil {
			err = fmt.Errorf("cannot be read: %w", err)
		}
		return v, err
	}
}

// ldapAccount returns the account that an option names, or nil for the user's own.
func ldapAccount(r *optionReader, name string) *ldap.Account {
	if dn := r.values[name+".user_dn"]; dn != "" {
		return &ldap.Account{DN: dn, Password: option(r, name+".password", "", password)}
	}
	return option(r, name, "as_user", oneOf([]choice[*ldap.Account]{{"as_user", nil}, {"anon", new(ldap.Account)}}))
}

func buildOAuth(r *optionReader, s *auth.Service) {
	id := r.values["resource_server_id"]
	b := &oauth.Backend{
		Audience: id, AnyAudience: !option(r, "verify_aud", "true", yesOrNo), Algorithms: r.list("algorithms"),
		Keys: map[string]oauth.Key{}, DefaultKey: firstOf(r.values["default_key"], "default"),
		ScopePrefix: option(r, "scope_prefix", id+".", anyText), ScopeClaims: strings.Fields(r.values["additional_scopes_key"]),
		Aliases: map[string][]string{}, NameClaims: r.list("preferred_username_claims"),
	}
	if id == "" {
		r.fail("resource_server_id", errNotSet)
	}
	if b.ScopePrefix == `""` {
		b.ScopePrefix = ""
	}
	for kid := range r.below("signing_keys") {
		b.Keys[kid] = option(r, "signing_keys."+kid, "", signingKey)
	}
	aliases := r.below("scope_aliases")
	for name, value := range aliases {
		if n, is := strings.CutSuffix(name, ".alias"); is { // the form for an alias that a key cannot spell
			b.Aliases[value] = strings.Fields(aliases[n+".scope"])
		} else if n, is := strings.CutSuffix(name, ".scope"); !is || aliases[n+".alias"] == "" {
			b.Aliases[name] = strings.Fields(value)
		}
	}
	if p := provider(r); p.Discovery != "" || p.Endpoints.Keys != "" {
		b.Provider = p
	} else if len(b.Keys) == 0 {
		r.fail("issuer", errors.New("is not set, and neither is jwks_uri or a signing key"))
	}
	s.Backend, s.Tokens = b, true
}

// signingKey parses a key, or reads the file that text names.
func signingKey(text string) (oauth.Key, error) {
	if strings.HasPrefix(strings.TrimSpace(text), "{") || strings.Contains(text, "-----BEGIN") {
		return oauth.ParseKey([]byte(text))
	}
	content, err := os.ReadFile(text)
	if err != nil {
		return oauth.Key{}, fmt.Errorf("cannot be read: %w", plainCause(err))
	}
	return oauth.ParseKey(content)
}

// providerURL parses an optional URL of an identity provider.
func providerURL(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	return text, oauth.CheckURL(text)
}

const discoveryPath = ".well-known/openid-configuration"

// provider returns the identity provider in the options of oauth2.
func provider(r *optionReader) *oauth.Provider {
	p := &oauth.Provider{Transport: r.transport("https", backendTimeout), Endpoints: oauth.Endpoints{
		Keys:          firstOf(option(r, "jwks_uri", "", providerURL), option(r, "jwks_url", "", providerURL)),
		Authorization: option(r, "authorization_endpoint", "", providerURL), Token: option(r, "token_endpoint", "", providerURL),
	}}
	if issuer := option(r, "issuer", "", providerURL); issuer != "" {
		p.Discovery = strings.TrimSuffix(issuer, "/") + "/" + strings.TrimPrefix(firstOf(r.values["discovery_endpoint_path"], discoveryPath), "/")
		if query := r.params("discovery_endpoint_params").Encode(); query != "" {
			p.Discovery += "?" + query
		}
	}
	return p
}

// newSignOn returns the console's login, or nil if it has no client ID.
func (l *logins) newSignOn(r *optionReader) *mgmt.SignOn {
	p := provider(&optionReader{values: l.c.backends.options["auth-oauth2"]}) // buildOAuth has checked them
	if base := option(r, "provider_url", "", providerURL); base != "" {
		p.Discovery = strings.TrimSuffix(base, "/") + "/" + discoveryPath
	}
	p.Discovery = firstOf(option(r, "metadata_url", "", providerURL), p.Discovery)
	if r.values["client_id"] == "" {
		l.log.Warn("the console has no login at the identity provider, because management.oauth_client_id is not set")
		return nil
	}
	if p.Discovery == "" && (p.Endpoints.Authorization == "" || p.Endpoints.Token == "") {
		r.fail("provider_url", errors.New("is not set, and neither is auth_oauth2.issuer"))
	}
	client := &oauth.Client{
		Provider: p, ID: r.values["client_id"], Secret: r.values["client_secret"], Scopes: firstOf(r.values["scopes"], "openid profile"),
		AuthorizationParams: r.params("authorization_endpoint_params"), TokenParams: r.params("token_endpoint_params"),
	}
	return &mgmt.SignOn{Provider: client, ClientID: client.ID, Passwords: !option(r, "disable_basic_auth", "true", yesOrNo)}
}
