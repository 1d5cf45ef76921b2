package metrics

import "amqpd/internal/api/limituse"

// Health is the result of a node's last check. A mgmt.Server implements it.
type Health interface {
	CountFindings(func(kind, severity string, n int))
	CheckedLimits() []limituse.Use
	WebhookFailures() uint64
}

// noHealth stands in for a nil Options.Health.
type noHealth struct{}

func (noHealth) CountFindings(func(string, string, int)) {}
func (noHealth) CheckedLimits() []limituse.Use           { return nil }
func (noHealth) WebhookFailures() uint64                 { return 0 }

var healthMetrics = []metric{
	{ours, "findings", gauge, "findings", "", "The cluster's findings that are not muted, by kind and severity", several(findingCounts)},
	{ours, "limit_used_ratio", gauge, "ratio", "", "The highest use of a limit above 1 on this node or across the cluster, by limit and scope", several(limitRatios)},
	{ours, "expiry_timestamp_seconds", gauge, "Unix time", "", "When a certificate or revocation list of this node expires, by setting and file; also those for login backends and links", several(expiryTimes)},
	{ours, "webhook_failures_total", counter, "requests", "", "Requests to the webhook that have failed", several(webhookFailures)},
}

func findingCounts(s *scrape, out *page) {
	s.health.CountFindings(func(kind, severity string, n int) { out.add(labelled("kind", kind, "severity", severity), float64(n)) })
}

// limitRatios has no sample for each user or virtual host, because there may be thousands.
func limitRatios(s *scrape, out *page) {
	var keys []limituse.Key
	highest := map[limituse.Key]float64{}
	for _, u := range s.health.CheckedLimits() {
		if u.Max <= 1 || u.Node != "" && u.Node != s.node.Name {
			continue
		}
		key := limituse.Key{Limit: u.Limit, Scope: u.Scope}
		ratio, known := highest[key]
		if !known {
			keys = append(keys, key)
		}
		highest[key] = max(ratio, float64(u.Used)/float64(u.Max))
	}
	for _, key := range keys {
		out.add(labelled("limit", key.Limit, "scope", key.Scope), highest[key])
	}
}

func expiryTimes(s *scrape, out *page) {
	for _, u := range s.health.CheckedLimits() {
		if u.ExpiresAt != 0 && u.Node == s.node.Name {
			out.add(labelled("setting", u.Limit, "file", u.Name), float64(u.ExpiresAt/1000))
		}
	}
}

func webhookFailures(s *scrape, out *page) { out.add(nil, float64(s.health.WebhookFailures())) }
