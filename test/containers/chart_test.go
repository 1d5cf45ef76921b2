package containers

import (
	"os"
	"os/exec"
	"path/filepath"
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

func TestChart_Install(t *testing.T) {
	needHelm(t)
	runScenario(t, "testdata/helm/install.sh", os.Getenv("PATH"), "etcd", "kube-apiserver", "kube-scheduler", "curl", "jq", "openssl", "python3")
}

func TestChart_Pods(t *testing.T) {
	needHelm(t)
	for name, values := range map[string]string{
		"single": "--set=replicas=1", "cluster": "--values=testdata/helm/everything.yaml", "zoneless": "--set=replicas=3",
	} {
		t.Run(name, func(t *testing.T) {
			rendered, err := exec.Command("helm", "template", "mq", "../../packaging/helm", values).Output()
			must.OK(t, err)
			path := filepath.Join(t.TempDir(), "rendered.yaml")
			must.OK(t, os.WriteFile(path, rendered, 0o600))
			runScenario(t, "testdata/helm/pods.sh", podManifest(t, path)+"\nvariant="+name, "curl", "openssl", "setpriv", "useradd")
		})
	}
}
