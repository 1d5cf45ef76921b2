package nodeclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/cluster"
	"amqpd/internal/plumbing/pki"
	"amqpd/internal/plumbing/textfile"
	"amqpd/internal/rabbitmq"
	"amqpd/internal/rabbitmq/rabbitenv"
)

// As with RabbitMQ, a node on another machine is reached at the host in its name, on the cluster port,
// with the cluster secret. The requests are the same as on the socket in its data directory.

// cookieDialTime is how long a node on another machine may take to accept a command.
const cookieDialTime = 10 * time.Second

var errNoCookie = errors.New("there is no cookie in --erlang-cookie, AMQPD_CLUSTER_SECRET, RABBITMQ_ERLANG_COOKIE or ~/.erlang.cookie")

// ByCookie connects to the node with a name such as rabbit@host.
func (t Target) ByCookie(ctx context.Context, name string) (*Client, error) {
	_, host, _ := strings.Cut(name, "@")
	address := net.JoinHostPort(host, cmp.Or(rabbitenv.Get("RABBITMQ_DIST_PORT"), "25672"))
	keyring, err := t.keyring()
	if errors.Is(err, errNoCookie) {
		return nil, fmt.Errorf("%s cannot be contacted: %w", address, err)
	}
	if err != nil {
		return nil, errors.New(address + " cannot be contacted: " + err.Error()) // not wrapped, because Find ignores fs.ErrNotExist
	}
	n := &Client{ViaCookie: true, Base: &url.URL{Scheme: "http", Host: "node"}}
	n.http.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(t.DialTimeout, cookieDialTime))
		defer cancel()
		return keyring.DialCommands(ctx, address)
	}}
	if err := n.Do(ctx, http.MethodGet, IdentityPath, nil, &n.Identity); err != nil {
		return nil, fmt.Errorf("no answer at %s: %w", address, cause(WithoutURL(err)))
	}
	n.PID, n.PluginsFile = 0, "" // meaningless on this machine
	// The host may be any alias of the machine, but must lead to the requested node.
	if !sameNode(name, n.Node) {
		n.Close()
		return nil, fmt.Errorf("the node at %s is %s", address, n.Node)
	}
	return n, nil
}

// sameNode reports whether two node names are equal, except perhaps for the host's domain.
func sameNode(a, b string) bool {
	return a == b || strings.HasPrefix(a, b+".") || strings.HasPrefix(b, a+".")
}

// keyring returns the secret and certificate given by the flags and the environment.
func (t Target) keyring() (*cluster.Keyring, error) {
	erlang, err := rabbitmq.Arguments(rabbitenv.Get("RABBITMQ_CTL_ERL_ARGS"), "RABBITMQ_CTL_ERL_ARGS")
	if err != nil {
		return nil, fmt.Errorf("RABBITMQ_CTL_ERL_ARGS: %w", err)
	}
	secret, err := t.secret(erlang)
	if err != nil {
		return nil, err
	}
	credentials := cluster.Credentials{Secrets: []string{secret}}
	if err := addCertificates(&credentials, erlang); err != nil {
		return nil, err
	}
	return cluster.NewKeyring(credentials)
}

// secret returns the cluster secret from the first source that has one.
func (t Target) secret(erlang rabbitmq.Conf) (string, error) {
	own := os.Getenv("AMQPD_CLUSTER_SECRET")
	path, inFile := strings.CutPrefix(own, "@")
	if t.Cookie != "" || !inFile {
		given := cmp.Or(t.Cookie, own, rabbitenv.Get("RABBITMQ_ERLANG_COOKIE", "RABBITMQ_ERL_COOKIE")) // the last is Bitnami's
		for _, e := range erlang.Find([]string{"distributed_cookie"}) {
			given = cmp.Or(given, e.Value)
		}
		if given != "" {
			return given, nil
		}
		path = filepath.Join(os.Getenv("HOME"), ".erlang.cookie")
	}
	text, err := textfile.Read(path)
	if !inFile && errors.Is(err, fs.ErrNotExist) {
		return "", errNoCookie
	}
	return strings.TrimSpace(string(text)), err
}

// addCertificates reads the files named by the AMQPD_CLUSTER_TLS_ variables, or else by Erlang's
// flags.
func addCertificates(to *cluster.Credentials, erlang rabbitmq.Conf) error {
	d, err := erlang.DistributionTLS("client")
	if err != nil {
		return err
	}
	o := pki.Options{Cert: d.Certificate, Key: d.Key, Password: d.Password, CA: cmp.Or(os.Getenv("AMQPD_CLUSTER_TLS_CA"), d.Authorities), Names: pki.ErlangNames("")}
	if file := os.Getenv("AMQPD_CLUSTER_TLS_CERT"); file != "" {
		o.Names = pki.Names{Cert: "AMQPD_CLUSTER_TLS_CERT", Key: "AMQPD_CLUSTER_TLS_KEY", Password: "AMQPD_CLUSTER_TLS_KEY_PASSWORD", CA: "AMQPD_CLUSTER_TLS_CA"}
		o.Cert, o.Key, o.Password = file, os.Getenv(o.Names.Key), os.Getenv(o.Names.Password)
	}
	if depth, err := strconv.Atoi(cmp.Or(os.Getenv("AMQPD_CLUSTER_TLS_DEPTH"), d.Depth)); err == nil {
		o.Depth = &depth
	}
	m, err := pki.Load(o)
	if err != nil {
		return err
	}
	to.Certificate, to.Authorities, to.Check = m.Pair, m.Pool, m.VerifyNode
	return nil
}
