package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/config/parse"
)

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
		if got, err := parse.Advertised(text); got != want || err != nil {
			t.Errorf("%s gives %q, %v", text, got, err)
		}
	}
	s := ClusterSettings{Listen: ":7", join: []string{"a", "b:8", "fd00::1"}}
	if got := s.Others(); !slices.Equal(got, []string{"a:7", "b:8", "[fd00::1]:7"}) {
		t.Errorf("%q", got)
	}
	for address, want := range map[string]string{"{10,0,0,1}": "10.0.0.1:25672", "{64768,0,0,0,0,0,0,1}": "[fd00:0:0:0:0:0:0:1]:25672"} {
		t.Setenv("RABBITMQ_SERVER_START_ARGS", "-setcookie c -kernel inet_dist_listen_min 25672 inet_dist_use_interface "+address)
		if s, err := clusterOf(t); err != nil || s.Listen != want {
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
	if err != nil || s.Secret != "one,1\r\n\ntwo" || !slices.Equal(s.ExtraSecrets, []string{"one,1", "two"}) {
		t.Errorf("%+v, %v", s, err)
	}
}

// clusterOf loads and validates the cluster settings.
func clusterOf(t *testing.T, args ...string) (*ClusterSettings, error) {
	t.Helper()
	c, err := load(t, "", "", args...)
	if err != nil {
		return nil, err
	}
	return &c.Cluster, c.CheckStart()
}
