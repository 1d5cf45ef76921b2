package metrics

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// Every metric in the alert rules and the dashboard exists.
func TestAlerts_MetricsExist(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile("../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	known := read("docs/reference/metrics.md")
	names := regexp.MustCompile(`(rabbitmq|amqpd)_[a-z_]+`).FindAllString(read("packaging/alerts.yml")+read("packaging/grafana-dashboard.json"), -1)
	if len(names) < 15 {
		t.Fatalf("rules with %q", names)
	}
	for _, name := range names {
		if !strings.Contains(known, "`"+strings.Replace(name, "rabbitmq_detailed_", "rabbitmq_", 1)+"`") {
			t.Errorf("docs/reference/metrics.md does not know %s", name)
		}
	}
}
