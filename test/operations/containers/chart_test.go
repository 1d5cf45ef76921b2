package containers

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"amqpd/test/internal/must"
)

// needHelm skips a test outside the long runs, or without Helm.
func needHelm(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("helm"); err != nil || os.Getenv("AMQPD_LONG") == "" {
		t.Skip("runs with `make helm`, and needs helm")
	}
}

// render returns the chart's manifests, or the reason why it refuses the values.
func render(flags ...string) (string, error) {
	out, err := exec.Command("helm", append([]string{"template", "mq", "../../../packaging/helm"}, flags...)...).CombinedOutput()
	return string(out), err
}

func TestChart_Values(t *testing.T) {
	needHelm(t)
	const onlyTLS = "tls.only=true,tls.existingSecret=c,"
	const backup = "backup.enabled=true,backup.existingClaim=b,"
	const standby = "standby.enabled=true,standby.existingSecret=primary,"
	for _, c := range []struct {
		values, has, lacks string // lacks is a list of words
		refused            bool
	}{
		{values: onlyTLS + "protocols.mqtt=true", has: "port: 15671, scheme: HTTPS", lacks: "amqp, http, metrics, mqtt,"},
		{values: onlyTLS + "settings.http-tls-ca=/ca", has: "check_running", lacks: "httpGet"},
		{values: onlyTLS + "serviceMonitor.enabled=true", has: `"scheme":"https"`},
		{values: onlyTLS + "settings.mqtt-listen=:1883", has: "mqtt-listen", refused: true},
		{values: "tls.only=true", has: "tls.existingSecret", refused: true},
		{values: "settings.http-listen=127.0.0.1:15672", has: "check_running", lacks: "http,"},
		{values: "settings.amqp-listen={localhost:1,:5673}", has: "{name: amqp, port: 5673}"},
		{values: "settings.default-vhost-limits[0].pattern=$(POD_NAME)", has: `value: "[{\"pattern\":\"$(POD_NAME)\"}]"`},
		{values: "settings.tls-key-password=swordfish", lacks: "swordfish"},
		{values: "serviceMonitor.enabled=true", has: `"path":"/metrics/detailed"`},
		{values: "persistence.enabled=false", has: "{name: data, emptyDir: {}}", lacks: "volumeClaimTemplates"},
		{values: "replicas=3", lacks: "CronJob amqpd-backup"},
		{values: backup + "backup.keep=3", has: "--keep 3 /backups"},
		{values: backup + "replicas=2", has: "rabbit@mq-amqpd-1.mq-amqpd-nodes", lacks: "rabbit@mq-amqpd-2"},
		{values: backup + "networkPolicy.enabled=true", has: "matchLabels: {app.kubernetes.io/name: amqpd-backup"},
		{values: backup + "backup.keep=0", has: "keep", refused: true},
		{values: backup + "settings.cluster-secret=s", has: "cluster-secret", refused: true},
		{values: "backup.enabled=true", has: "backup.existingClaim", refused: true},
		{values: "replicas=3", lacks: "standby"},
		{values: standby + "replicas=0", has: `{name: AMQPD_URL, valueFrom: {secretKeyRef: {name: "primary", key: url}}}`},
		{values: standby + "standby.flags={--keep=48h}", has: `args: ["--keep=48h"]`},
		{values: standby + "standby.size=1Ti", has: "requests: {storage: 1Ti}"},
		{values: standby + "serviceMonitor.enabled=true", has: `{port: metrics, interval: "30s"}`},
		{values: standby + "networkPolicy.enabled=true", has: "            matchLabels: {app.kubernetes.io/name: amqpd-standby"},
		{values: "standby.enabled=true", has: "standby.existingSecret", refused: true},
		{values: "replicas=0,priorityClassName=high", has: `priorityClassName: "high"`},
	} {
		out, err := render("--set", c.values)
		if (err != nil) != c.refused || !strings.Contains(out, c.has) {
			t.Errorf("%s: error %v, want %q in:\n%s", c.values, err, c.has, out)
		}
		for word := range strings.FieldsSeq(c.lacks) {
			if strings.Contains(out, word) {
				t.Errorf("%s: the manifests have %q", c.values, word)
			}
		}
	}
}

func TestChart_OnlySettingsRestartPods(t *testing.T) {
	needHelm(t)
	pod := func(values string) string {
		out, err := render("--show-only=templates/statefulset.yaml", "--set", values)
		must.OK(t, err)
		_, template, _ := strings.Cut(out, "  template:")
		return template
	}
	for values, restarts := range map[string]bool{"replicas=5": false, "settings.heartbeat=5": true, "auth.password=new": true} {
		if (pod(values) != pod("replicas=3")) != restarts {
			t.Errorf("%s: restarts the pods: %t", values, !restarts)
		}
	}
}

func TestChart_Install(t *testing.T) {
	needHelm(t)
	runScenario(t, "testdata/helm/install.sh", "etcd", "kube-apiserver", "kube-scheduler", "curl", "jq", "openssl", "python3")
}
