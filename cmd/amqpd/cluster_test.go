package main

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// clusterOf loads and validates the cluster settings.
func clusterOf(t *testing.T, args ...string) (*clusterSettings, error) {
	t.Helper()
	c, err := load(t, "", "", args...)
	if err != nil {
		return nil, err
	}
	return &c.cluster, c.checkStart()
}

func TestCluster_Refusals(t *testing.T) {
	for line, want := range map[string]string{
		"--cluster-join a:25672":             "cluster-join needs cluster-listen",
		"--cluster-advertise a":              "cluster-advertise needs cluster-listen",
		"--cluster-expect 3":                 "cluster-expect needs cluster-listen",
		"--cluster-witness":                  "cluster-witness needs cluster-listen",
		"--cluster-listen :25672":            "needs --cluster-secret",
		"--cluster-tls-cert c":               "belong together",
		"--cluster-tls-ca c":                 "needs a certificate",
		"--cluster-advertise 0.0.0.0:25672":  "not an address that another node could connect to",
		"--cluster-advertise a:0":            "has a port that",
		"--cluster-advertise tcp://a:1":      "is not of the form host",
		"--cluster-extra-secrets @/nowhere":  "cannot be read",
		"--cluster-join a --cluster-listen=": "",
		"--cluster-secret s":                 "",
	} {
		if _, err := clusterOf(t, strings.Fields(line)...); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestCluster_Addresses(t *testing.T) {
	for text, want := range map[string]string{"a": "a:", "a:1": "a:1", ":1": ":1", "fd00::1": "[fd00::1]:", "[fd00::1]:1": "[fd00::1]:1"} {
		if got, err := advertised(text); got != want || err != nil {
			t.Errorf("%s gives %q, %v", text, got, err)
		}
	}
	s := clusterSettings{listen: ":7", join: []string{"a", "b:8", "fd00::1"}}
	if got := s.others(); !slices.Equal(got, []string{"a:7", "b:8", "[fd00::1]:7"}) {
		t.Errorf("%q", got)
	}
	for address, want := range map[string]string{"{10,0,0,1}": "10.0.0.1:25672", "{64768,0,0,0,0,0,0,1}": "[fd00:0:0:0:0:0:0:1]:25672"} {
		t.Setenv("RABBITMQ_SERVER_START_ARGS", "-setcookie c -kernel inet_dist_listen_min 25672 inet_dist_use_interface "+address)
		if s, err := clusterOf(t); err != nil || s.listen != want {
			t.Errorf("%s: %+v, %v", address, s, err)
		}
	}
}

// A multi-line file is one secret, as in earlier releases. Only cluster-extra-secrets is a list.
func TestCluster_Secrets(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte("one,1\r\n\ntwo\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := clusterOf(t, "--cluster-secret", "@"+path, "--cluster-extra-secrets", "@"+path)
	if err != nil || s.secret != "one,1\r\n\ntwo" || !slices.Equal(s.extraSecrets, []string{"one,1", "two"}) {
		t.Errorf("%+v, %v", s, err)
	}
}

// RabbitMQ's flags for inter-node TLS work in every variable that it passes to Erlang.
func TestCluster_ProtoDist(t *testing.T) {
	_, files, _ := tlsFiles(t)
	options := fmt.Sprintf("-ssl_dist_opt server_certfile %s server_keyfile %s server_cacertfile %s server_verify verify_peer server_depth 1",
		files.tls.cert, files.tls.key, files.tls.ca)
	for _, variable := range []string{
		"ERL_AFLAGS", "RABBITMQ_SERVER_ERL_ARGS", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "RABBITMQ_SERVER_START_ARGS", "ERL_FLAGS", "ERL_ZFLAGS",
	} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv(variable, options)
			if s, err := clusterOf(t); err != nil || s.encrypt || s.tls.cert != "" {
				t.Errorf("without -proto_dist: %+v, %v", s, err)
			}
			t.Setenv(variable, "-proto_dist inet6_tls "+options)
			s, err := clusterOf(t)
			if err != nil || !s.encrypt {
				t.Fatalf("%+v, %v", s, err)
			}
			c, _, err := s.credentials(slog.New(slog.DiscardHandler))
			if err != nil || c.Certificate == nil || c.Authorities == nil || c.Check == nil || *s.tls.depth != 1 {
				t.Errorf("%+v, %v", c, err)
			}
			t.Setenv(variable, "-proto_dist inet_tls -ssl_dist_opt server_verify verify_peer")
			if _, err := clusterOf(t); !strings.Contains(fmt.Sprint(err), "verify_peer needs a cacertfile") {
				t.Errorf("without CAs: %v", err)
			}
		})
	}
}
