package amqpclient

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"amqpd/amqp"
)

// URI is a parsed amqp:// or amqps:// URI. Every way of printing it omits the login and the query.
type URI struct {
	Host  string // "" means this node
	Vhost string
	User  string // "" on this node means all rights

	secure     bool
	port       int // 0 means the scheme's default
	path       string
	secrets    *secrets // a pointer, so that printing a struct that holds a URI shows only an address
	mechanisms []string
	heartbeat  int // seconds; -1 means unset
	frameMax   uint32
	timeout    time.Duration
	tls        tlsOptions

	// Only AMQP 1.0 uses these.
	hostname, sasl string
	anonymous      bool // it has no login
}

type secrets struct{ password, keyPassword string }

// Local reports whether the URI names this node, to which a link connects without a socket or password.
func (u URI) Local() bool { return u.Host == "" }

// SamePlace reports whether two URIs name the same virtual host at the same address.
func (u URI) SamePlace(other URI) bool {
	return u.address() == other.address() && u.Vhost == other.Vhost && u.hostname == other.hostname
}

// Place names the virtual host and the broker for a person.
func (u URI) Place() string {
	if u.Local() {
		return "the virtual host “" + u.Vhost + "” of this cluster"
	}
	return "the virtual host “" + u.Vhost + "” at " + u.address()
}

// InVhost returns the URI with vhost as its virtual host, unless it names one.
func (u URI) InVhost(vhost string) URI {
	if u.path == "" || u.path == "/" {
		u.Vhost = vhost
	}
	return u
}

// Hostname returns the parameter hostname, by which AMQP 1.0 may name a virtual host.
func (u URI) Hostname() string { return u.hostname }

// String returns the URI without its login and query.
func (u URI) String() string {
	scheme, host := "amqp://", u.Host
	if u.secure {
		scheme = "amqps://"
	}
	if u.port != 0 {
		host = net.JoinHostPort(host, strconv.Itoa(u.port))
	} else if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return scheme + host + u.path
}

// Format prints String for every verb.
func (u URI) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, u.String()) }

// MarshalText returns String, for logs in JSON.
func (u URI) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

func (u URI) address() string {
	port := 5672
	if u.secure {
		port = 5671
	}
	return net.JoinHostPort(u.Host, strconv.Itoa(cmp.Or(u.port, port)))
}

// ParseURI parses a URI as RabbitMQ does. A host without a login means guest:guest, and a missing virtual
// host means "/". The error quotes no part of the text, because any part of a malformed URI may be a password.
func ParseURI(text string) (URI, error) {
	u := URI{heartbeat: -1, secrets: &secrets{}}
	scheme, rest, ok := strings.Cut(text, "://")
	if scheme = strings.ToLower(scheme); !ok || scheme != "amqp" && scheme != "amqps" {
		return URI{}, errors.New("it does not begin with amqp:// or amqps://")
	}
	u.secure = scheme == "amqps"
	end := strings.IndexAny(rest+"/", "/?#")
	authority, rest := rest[:end], rest[end:]
	if !strings.Contains(authority, "@") && strings.Contains(authority, ":") && strings.Contains(rest, "@") || strings.Contains(rest, "#") {
		return URI{}, errors.New("the characters / ? # in a name or password must be percent-encoded")
	}
	path, query, _ := strings.Cut(rest, "?")
	if err := cmp.Or(u.parseAuthority(authority), u.parsePath(path), u.parseQuery(query)); err != nil {
		return URI{}, err
	}
	return u, nil
}

func (u *URI) parseAuthority(text string) error {
	at := strings.LastIndexByte(text, '@')
	login, host := text[:max(at, 0)], text[at+1:]
	if i := strings.LastIndexByte(host, ':'); i > strings.LastIndexByte(host, ']') {
		port, err := strconv.ParseUint(host[i+1:], 10, 16)
		if err != nil || port == 0 {
			return errors.New("the port is not a number from 1 to 65535")
		}
		host, u.port = cmp.Or(host[:i], "localhost"), int(port)
	}
	host, hostErr := url.PathUnescape(strings.TrimSuffix(strings.TrimPrefix(host, "["), "]"))
	user, password, hasPassword := strings.Cut(login, ":")
	user, userErr := url.PathUnescape(user)
	password, passwordErr := url.PathUnescape(password)
	if cmp.Or(hostErr, userErr, passwordErr) != nil {
		return errors.New("a % in the login or host is not followed by two hexadecimal digits")
	}
	if strings.ContainsAny(host, " \t\r\n/@[]") || strings.Contains(host, ":") && !strings.HasPrefix(text[at+1:], "[") {
		return errors.New("the host is not a name or an address")
	}
	if host != "" && login == "" {
		user, u.anonymous = "guest", true
	}
	if !hasPassword {
		password = "guest"
	}
	u.Host, u.User, u.secrets.password = host, user, password
	return nil
}

func (u *URI) parsePath(path string) error {
	name := strings.TrimPrefix(path, "/")
	if strings.Contains(name, "/") {
		return errors.New("a / in the virtual host must be written as %2F")
	}
	name, err := url.PathUnescape(name)
	if err != nil || len(name) > amqp.MaxShortString {
		return errors.New("the virtual host is badly encoded or too long")
	}
	u.path, u.Vhost = path, cmp.Or(name, "/")
	return nil
}

// parseQuery reads the parameters. Like RabbitMQ, it ignores those that it does not know.
func (u *URI) parseQuery(query string) error {
	for pair := range strings.SplitSeq(query, "&") {
		key, value, _ := strings.Cut(pair, "=")
		value, err := url.PathUnescape(value)
		if err != nil {
			return errors.New("a % in the query is not followed by two hexadecimal digits")
		}
		if !u.setParameter(key, value) {
			return fmt.Errorf("the parameter %s has an invalid value", key)
		}
	}
	return nil
}

func (u *URI) setParameter(key, value string) (ok bool) {
	n, err := strconv.ParseUint(value, 10, 31)
	switch key {
	case "heartbeat":
		u.heartbeat = int(n)
		return err == nil && n < 1<<16
	case "connection_timeout":
		u.timeout = time.Duration(n) * time.Millisecond
		return err == nil
	case "frame_max":
		u.frameMax = uint32(n)
		return err == nil && (n == 0 || n >= amqp.FrameMinSize)
	case "depth":
		u.tls.depth = new(int(n))
		return err == nil
	case "channel_max":
		return err == nil
	case "auth_mechanism":
		value = strings.ToUpper(value)
		u.mechanisms = append(u.mechanisms, value)
		return value == "PLAIN" || value == "AMQPLAIN" || value == "EXTERNAL"
	case "hostname":
		u.hostname = value
		if name, is := strings.CutPrefix(value, vhostPrefix); is && u.Local() && u.path == "" {
			return u.parsePath("/"+url.PathEscape(name)) == nil
		}
	case "sasl":
		u.sasl = value
	case "idle_time_out":
		if err == nil {
			u.heartbeat = int(min((n+999)/1000, 1<<16-1))
		}
	case "cacertfile":
		u.tls.caFile = value
	case "certfile":
		u.tls.certFile = value
	case "keyfile":
		u.tls.keyFile = value
	case "password":
		u.secrets.keyPassword = value
	case "server_name_indication":
		u.tls.serverName = value
	case "verify":
		u.tls.verify = value
		return value == "verify_none" || value == "verify_peer"
	}
	return true
}

// ParseURIs parses a decoded JSON value that is a URI or a list of at least one.
func ParseURIs(value any) ([]URI, error) {
	list := asList(value)
	if len(list) == 0 {
		return nil, errors.New("the list is empty")
	}
	uris := make([]URI, len(list))
	for i, item := range list {
		text, isText := item.(string)
		if !isText {
			return nil, errors.New("it is not a string")
		}
		var err error
		if uris[i], err = ParseURI(text); err != nil {
			return nil, err
		}
	}
	return uris, nil
}
