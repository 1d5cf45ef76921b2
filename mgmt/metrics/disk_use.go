package metrics

import "amqpd/internal/cluster/meta"

// diskUseMetrics describe what takes the disk, and the quotas of virtual hosts.
var diskUseMetrics = []metric{
	{ours, "disk_used_bytes", gauge, "bytes", "", "Size of the files in the data directory", several(func(s *scrape, out *page) {
		for kind, size := range s.broker.FileSizes() {
			out.add(labelled("kind", kind), float64(size))
		}
	})},
	{ours, "vhost_stored_bytes", gauge, "bytes", "", "This node's share of what a virtual host stores; the sum over nodes counts against max-stored-bytes",
		several(byVhost(func(s *scrape, v *meta.Vhost) (float64, bool) {
			t, exists := s.broker.VhostTotals(v.Name, false)
			return float64(t.StoredBytes), exists
		}))},
	{ours, "vhost_stored_bytes_limit", gauge, "bytes", "", "The max-stored-bytes of a virtual host that has one",
		several(byVhost(func(_ *scrape, v *meta.Vhost) (float64, bool) {
			limit, set := v.Limit(meta.MaxStoredBytes)
			return float64(limit), set
		}))},
	{ours, "vhost_publish_throttled_seconds_total", counter, "seconds", "", "Time in which a quota of a virtual host has held at least one publisher on this node",
		several(byVhost(func(s *scrape, v *meta.Vhost) (float64, bool) {
			_, size := v.Limit(meta.MaxStoredBytes)
			_, rate := v.Limit(meta.MaxPublishRate)
			return s.broker.HeldByQuotas(v.Name).Seconds(), size || rate
		}))},
}

func byVhost(value func(*scrape, *meta.Vhost) (n float64, shown bool)) func(*scrape, *page) {
	return func(s *scrape, out *page) {
		for v := range s.definitions.Vhosts() {
			if n, shown := value(s, v); shown {
				out.add(labelled("vhost", v.Name), n)
			}
		}
	}
}
