package server

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"amqpd/internal/config"
)

// clusterOf loads and validates the cluster settings.
func clusterOf(t *testing.T, args ...string) (*config.ClusterSettings, error) {
	t.Helper()
	c, err := load(t, "", "", args...)
	if err != nil {
		return nil, err
	}
	return &c.Cluster, c.CheckStart()
}

// RabbitMQ's flags for inter-node TLS work in every variable that it passes to Erlang.
func TestCluster_ProtoDist(t *testing.T) {
	_, files, _ := tlsFiles(t)
	options := fmt.Sprintf("-ssl_dist_opt server_certfile %s server_keyfile %s server_cacertfile %s server_verify verify_peer server_depth 1",
		files.TLS.Cert, files.TLS.Key, files.TLS.CA)
	for _, variable := range []string{
		"ERL_AFLAGS", "RABBITMQ_SERVER_ERL_ARGS", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "RABBITMQ_SERVER_START_ARGS", "ERL_FLAGS", "ERL_ZFLAGS",
	} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv(variable, options)
			if s, err := clusterOf(t); err != nil || s.TLS.Cert != "" {
				t.Errorf("without -proto_dist: %+v, %v", s, err)
			}
			t.Setenv(variable, "-proto_dist inet6_tls "+options)
			s, err := clusterOf(t)
			if err != nil || !s.Encrypt {
				t.Fatalf("%+v, %v", s, err)
			}
			c, _, err := s.Credentials(slog.New(slog.DiscardHandler))
			if err != nil || c.Certificate == nil || c.Authorities == nil || c.Check == nil || *s.TLS.Depth != 1 {
				t.Errorf("%+v, %v", c, err)
			}
			t.Setenv(variable, "-proto_dist inet_tls -ssl_dist_opt server_verify verify_peer")
			if _, err := clusterOf(t); !strings.Contains(fmt.Sprint(err), "verify_peer needs a cacertfile") {
				t.Errorf("without CAs: %v", err)
			}
		})
	}
}

// load reads the settings from a command line and, if text is not empty, a
// settings file of that name.
func load(t *testing.T, name, text string, args ...string) (*config.Config, error) {
	t.Helper()
	if name != "" {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append([]string{"--config", path}, args...)
	}
	return config.Load(commandLine(t, args...))
}

// commandLine parses flags.
func commandLine(t *testing.T, args ...string) config.Input {
	t.Helper()
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	config.AddFlags(flags)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	return config.FromFlags(flags)
}

// dirOf writes files into a new directory.
func dirOf(t *testing.T, files map[string]string) string {
	t.Helper()
	confDir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(confDir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return confDir
}

func TestVhostDefaults_UsersAndPolicies(t *testing.T) {
	n := startConfigured(t, `
default_users.ci.vhost_pattern = ^test
default_users.ci.password = s3cret
default_users.ci.tags = management, policymaker
default_users.ci.configure = ^ci
default_users.watch.read = ^public
default_policies.operator.short.vhost_pattern = ^test
default_policies.operator.short.queue_pattern = ^tmp
default_policies.operator.short.expires = 1d12h
default_policies.operator.short.max_length_bytes = 2MB
default_policies.operator.short.max_length = 3
default_policies.operator.mirrors.classic_queues.ha_mode = all
`)
	const admin = "guest:guest"
	n.expect(admin, "GET http /api/permissions/%2F/watch", "", 200, `"configure":".*","write":".*","read":"^public"`)
	n.expect("watch:", "GET http /api/whoami", "", 401, "")
	n.expect(admin, "GET http /api/users/ci", "", 404, "")
	n.expect(admin, "GET http /api/operator-policies", "", 200, "[]")

	n.expect(admin, "PUT http /api/vhosts/test1", "{}", 201, "")
	n.expect("ci:s3cret", "GET http /api/whoami", "", 200, `["management","policymaker"]`)
	n.expect("ci:s3cret", "PUT http /api/queues/test1/other", "{}", 401, "")
	n.expect(admin, "PUT http /api/queues/test1/tmp", "{}", 201, "")
	n.expect(admin, "GET http /api/queues/test1/tmp", "", 200, `"effective_policy_definition":{"expires":129600000,"max-length":3,"max-length-bytes":2097152}`)

	// An existing user keeps their password, and a definitions file overrides the defaults.
	n.expect(admin, "PUT http /api/users/ci", `{"password":"changed","tags":"management"}`, 204, "")
	n.expect(admin, "POST http /api/definitions", `{"vhosts":[{"name":"test2"},{"name":"test3"}],
		"permissions":[{"user":"ci","vhost":"test3","configure":"","write":"","read":"x"}]}`, 204, "")
	n.expect("ci:changed", "GET http /api/whoami", "", 200, "")
	n.expect(admin, "GET http /api/permissions/test2/ci", "", 200, `"configure":"^ci"`)
	n.expect(admin, "GET http /api/permissions/test3/ci", "", 200, `"read":"x"`)

	// An update of a virtual host does not bring back what was removed.
	n.expect(admin, "DELETE http /api/permissions/test2/ci", "", 204, "")
	n.expect(admin, "PUT http /api/vhosts/test2", "{}", 204, "")
	n.expect(admin, "GET http /api/permissions/test2/ci", "", 404, "")
	n.expect(admin, "GET http /api/settings/default-vhost-users", "", 200, `"value":"********"`)
}

func TestTags(t *testing.T) {
	n := startConfigured(t, "cluster_tags.region = eu, west\ncluster_tags.tier = 1\nnode_tags.zone = a\n")
	n.expect("guest:guest", "GET http /api/overview", "", 200, `"cluster_tags":{"region":"eu, west","tier":"1"},"node_tags":{"zone":"a"}`)
	n.expect("guest:guest", "PUT http /api/global-parameters/cluster_tags", `{"value":[]}`, 204, "")
	n.expect("guest:guest", "GET http /api/overview", "", 200, `"cluster_tags":{}`)
}
