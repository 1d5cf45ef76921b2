package main

import (
	"os"
	"strings"
	"testing"
)

func TestInspectedNode(t *testing.T) {
	t.Chdir(t.TempDir())
	defer func(path string) { packagedSettings = path }(packagedSettings)
	packagedSettings = "service.yaml"
	if err := os.WriteFile(packagedSettings, []byte("data-dir: of-the-service\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect := func(service bool, flags ...string) {
		t.Helper()
		for _, command := range []string{"config", "check", "damaged"} {
			var out strings.Builder
			run(append([]string{command}, flags...), &out, &out)
			if strings.Contains(out.String(), "of-the-service") != service {
				t.Errorf("%s %q: %.200s", command, flags, &out)
			}
		}
	}
	expect(true)
	expect(false, "--data-dir", "other")
	expect(false, "--config=")
	if err := os.Mkdir("amqpd-data", 0o700); err != nil {
		t.Fatal(err)
	}
	expect(false)
}
