package containers

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// quoted joins words into one line of shell, with each word in single quotes.
func quoted(words ...string) string {
	var b strings.Builder
	for _, word := range words {
		fmt.Fprintf(&b, "'%s' ", strings.ReplaceAll(word, "'", `'\''`))
	}
	return b.String()
}

// documents decodes every document of a YAML file.
func documents[T any](t *testing.T, path string) (all []T) {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for decoder := yaml.NewDecoder(file); ; {
		var document T
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		all = append(all, document)
	}
}

// The services of packaging/compose.yaml form a cluster, with the file's host names, variables, volumes and health check.
func TestPackagedComposeFile(t *testing.T) {
	t.Parallel()
	required := regexp.MustCompile(`\$\{\w+:\?[^}]*\}`)
	services := documents[struct{ Services map[string]service }](t, "../../../packaging/compose.yaml")[0].Services
	var manifest strings.Builder
	for _, name := range slices.Sorted(maps.Keys(services)) {
		s := services[name]
		line := quoted(slices.Concat([]string{"service", name, s.Hostname, health(s)}, s.Volumes, environment(t, &s.Environment))...)
		manifest.WriteString(required.ReplaceAllString(line, "a-value-that-the-operator-chose") + "\n")
	}
	runScenario(t, "testdata/image/compose.sh", manifest.String(), "curl", "setpriv", "useradd")
}

// resource holds the fields of a Service, a Secret or a StatefulSet that the scenario uses.
type resource struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		ClusterIP       string `yaml:"clusterIP"`
		PublishNotReady bool   `yaml:"publishNotReadyAddresses"`
		Replicas        int
		Template        struct {
			Spec struct {
				Security struct {
					User  int `yaml:"runAsUser"`
					Group int `yaml:"runAsGroup"`
				} `yaml:"securityContext"`
				Containers []podContainer
			}
		}
	}
}

// podContainer is a container of a pod template.
type podContainer struct {
	Env []struct {
		Name, Value string
		From        struct {
			Secret struct{ Key string } `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
	Readiness struct {
		Get struct{ Path, Port string } `yaml:"httpGet"`
	} `yaml:"readinessProbe"`
	Lifecycle struct {
		PreStop struct{ Exec struct{ Command []string } } `yaml:"preStop"`
	}
	Mounts []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
	Ports []struct {
		Number int `yaml:"containerPort"`
	}
	Security struct {
		ReadOnly bool `yaml:"readOnlyRootFilesystem"`
	} `yaml:"securityContext"`
}

// The pods of packaging/statefulset.yaml form a cluster, with the file's user, variables, volume, probe and preStop hook.
func TestPackagedStatefulSet(t *testing.T) {
	t.Parallel()
	runScenario(t, "testdata/image/statefulset.sh", podManifest(t, "../../../packaging/statefulset.yaml"), "curl", "setpriv", "useradd")
}

// podManifest describes the StatefulSet in a file as the shell variables that statefulset.sh reads.
func podManifest(t *testing.T, path string) string {
	t.Helper()
	var manifest strings.Builder
	for _, r := range documents[resource](t, path) {
		for volume, file := range map[string]string{"definitions": "definitions.json", "settings": "amqpd.yaml"} {
			if r.Data[file] != "" {
				fmt.Fprintf(&manifest, "mkdir $WORK/%s; base64 -d <<<%s >$WORK/%[1]s/%[3]s\n", volume, r.Data[file], file)
			}
		}
		if r.Kind == "Service" && r.Spec.ClusterIP == "None" && r.Spec.PublishNotReady {
			fmt.Fprintf(&manifest, "headless=%s\n", r.Metadata.Name)
		}
		if r.Kind != "StatefulSet" {
			continue
		}
		pod := r.Spec.Template.Spec
		c := pod.Containers[0]
		var variables []string
		for _, v := range c.Env {
			if key := v.From.Secret.Key; key != "" {
				v.Value = "the-value-of-" + key
			}
			variables = append(variables, v.Name+"="+v.Value)
		}
		fmt.Fprintf(&manifest, "set_name=%s replicas=%d user=%d:%d volume=%s probe=%s%s\nvariables=(%s)\npre_stop=(%s)\n",
			r.Metadata.Name, r.Spec.Replicas, pod.Security.User, pod.Security.Group, c.Mounts[0].Path,
			c.Readiness.Get.Port, c.Readiness.Get.Path, quoted(variables...), quoted(c.Lifecycle.PreStop.Exec.Command...))
		for _, m := range c.Mounts[1:] {
			fmt.Fprintf(&manifest, "options+=($WORK/%s:%s)\n", m.Name, m.Path)
		}
		if c.Security.ReadOnly {
			manifest.WriteString("options+=(read-only)\n")
		}
		for _, p := range c.Ports {
			fmt.Fprintf(&manifest, "ports+=(%d)\n", p.Number)
		}
	}
	return manifest.String()
}
