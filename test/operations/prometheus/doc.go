// Package prometheus lets a real Prometheus scrape a cluster, and checks that every alert rule and dashboard query in
// packaging has data. PROMETHEUS is the path of the server; without it the test skips.
package prometheus
