package prometheus

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"amqpd/test/internal/certs"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// The jobs are those of docs/run/monitoring.md.
const configuration = `
global: {scrape_interval: 2s, evaluation_interval: 2s}
rule_files: [%q]
scrape_configs:
  - job_name: amqpd
    static_configs: [{targets: [%[2]s], labels: {broker_cluster: shop}}]
  - job_name: amqpd-queues
    metrics_path: /metrics/detailed
    params: {family: [queue_metrics, stream_consumer_metrics]}
    static_configs: [{targets: [%[2]s], labels: {broker_cluster: shop}}]
`

// scrape starts Prometheus and returns a function that calls its API.
func scrape(t *testing.T, nodes []*node.Node) (get func(path string, data any) error) {
	rules, err := filepath.Abs("../../../packaging/alerts.yml")
	must.OK(t, err)
	dir, targets := t.TempDir(), ""
	for _, n := range nodes {
		targets += fmt.Sprintf("%q,", n.Metrics)
	}
	must.OK(t, os.WriteFile(dir+"/config", fmt.Appendf(nil, configuration, rules, targets), 0o600))
	address := fmt.Sprint("127.0.0.1:", node.FreePorts(t, node.Loopback(1)))
	server := exec.CommandContext(t.Context(), os.Getenv("PROMETHEUS"),
		"--config.file", dir+"/config", "--storage.tsdb.path", dir+"/data", "--web.listen-address", address, "--log.level", "warn")
	server.Stderr = t.Output()
	must.OK(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	return func(path string, data any) error {
		r, err := http.Get("http://" + address + "/api/v1/" + path)
		if err != nil {
			return err
		}
		defer r.Body.Close()
		return json.NewDecoder(r.Body).Decode(&struct{ Data any }{data})
	}
}

func TestRulesAndDashboardHaveData(t *testing.T) {
	if os.Getenv("PROMETHEUS") == "" {
		t.Skip("needs the path of a Prometheus server in PROMETHEUS")
	}
	id := certs.Loopback(t)
	nodes := amqpd.StartCluster(t, 3, "--amqps-listen", "127.0.0.1:0", "--tls-cert", id.File, "--tls-key", id.File).Nodes
	n := nodes[0]
	n.Ask("PUT", "/api/vhost-limits/%2F/max-stored-bytes", `{"value":1000000000}`)
	n.Ask("PUT", "/api/vhost-limits/%2F/max-publish-rate", `{"value":1000}`)
	for _, kind := range []string{"quorum", "stream"} {
		n.Ask("PUT", "/api/queues/%2F/"+kind, `{"durable":true,"arguments":{"x-queue-type":"`+kind+`"}}`)
		n.Ask("POST", "/api/bindings/%2F/e/amq.fanout/q/"+kind, `{}`)
	}
	n.Ask("PUT", "/api/policies/%2F/short", `{"pattern":"quorum","definition":{"max-length":1}}`)
	for range 3 {
		n.Ask("POST", "/api/exchanges/%2F/amq.fanout/publish", `{"properties":{},"routing_key":"","payload":"m","payload_encoding":"string"}`)
	}
	n.Ask("PUT", "/api/stream/%2F/stream/offsets/billing", `{"offset":1}`)
	_, err := n.Channel().Consume("quorum", "", false, false, false, false, nil)
	must.OK(t, err)

	n.Ask("PUT", "/api/standbys/ID1", `{"name":"dr1","interval":10000,"has_point":true}`)
	backups := amqpd.Command("backup", t.TempDir(), "--keep", "1", "--every", "1h", "--data-dir", n.Data())
	must.OK(t, backups.Start())
	t.Cleanup(func() {
		_ = backups.Process.Kill()
		_ = backups.Wait()
	})

	get := scrape(t, nodes)
	queries := dashboardQueries(t)
	must.Within(t, must.Timeout, func() error {
		inputs, err := ruleInputs(get)
		for _, query := range append(inputs, queries...) {
			var answer struct{ Result []any }
			if get("query?query="+url.QueryEscape(query), &answer) != nil || len(answer.Result) == 0 {
				err = errors.Join(err, fmt.Errorf("no data: %s", query))
			}
		}
		return err
	})

	for _, n := range nodes {
		n.Kill()
	}
	must.Within(t, must.Timeout, func() error {
		var answer struct{ Result []struct{ Value [2]any } }
		err := get("query?query="+url.QueryEscape(queries[0]), &answer)
		if err != nil || len(answer.Result) != 1 || answer.Result[0].Value[1] != "3" {
			return errors.Join(err, fmt.Errorf("the panel Nodes down has %v for a dead cluster", answer))
		}
		return nil
	})
}

// A work queue can have the settings of a delay queue. It must raise the alert, also when a restart has reset its counts.
func TestWorkQueueIsNoDelayQueue(t *testing.T) {
	n := amqpd.Start(t)
	for _, queue := range []string{"delay", "work"} {
		n.Ask("PUT", "/api/queues/%2F/"+queue, `{"durable":true,"arguments":{"x-message-ttl":86400000,"x-dead-letter-exchange":""}}`)
	}
	_, err := n.Channel().Consume("work", "", false, false, false, false, nil)
	must.OK(t, err)
	for _, queue := range []string{"delay", "work", "work"} {
		n.Ask("POST", "/api/exchanges/%2F/amq.default/publish",
			`{"properties":{"delivery_mode":2},"routing_key":"`+queue+`","payload":"m","payload_encoding":"string"}`)
	}
	n.Stop()
	n.Restart()
	metrics := string(node.Ask(t, n.Metrics, http.MethodGet, "/metrics", ""))
	must.Equal(t, regexp.MustCompile(`(?m)^amqpd_queue_messages_without_consumers (.*)`).FindStringSubmatch(metrics)[1], "2")
}

var selector = regexp.MustCompile(`\b(up|(rabbitmq|amqpd)_\w+)(\{[^}]*\})?`)

// ruleInputs returns the series that the rules select. packaging/alerts_test.yml shows that they fire.
func ruleInputs(get func(string, any) error) (inputs []string, err error) {
	var loaded struct {
		Groups []struct {
			Rules []struct{ Name, Query, Health string }
		}
	}
	if err := get("rules", &loaded); err != nil || len(loaded.Groups) == 0 {
		return nil, errors.Join(errors.New("no rules are loaded"), err)
	}
	for _, g := range loaded.Groups {
		for _, r := range g.Rules {
			inputs = append(inputs, selector.FindAllString(r.Query, -1)...)
			if r.Health != "ok" {
				err = errors.Join(err, fmt.Errorf("the health of %s is %s", r.Name, r.Health))
			}
		}
	}
	return inputs, err
}

func dashboardQueries(t *testing.T) (queries []string) {
	text, err := os.ReadFile("../../../packaging/grafana-dashboard.json")
	must.OK(t, err)
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	must.OK(t, json.Unmarshal(text, &dashboard))
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			queries = append(queries, strings.NewReplacer("$__rate_interval", "1m", "$cluster", "shop").Replace(target.Expr))
		}
	}
	if len(queries) == 0 {
		t.Fatal("the dashboard has no queries")
	}
	return queries
}
