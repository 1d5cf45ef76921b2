package ctl

import "fmt"

// messageSizeStats implements rabbitmq-diagnostics message_size_stats.
func messageSizeStats(c *call) error {
	c.banner("Gathering message size statistics across the cluster using node %s ...", c.node.Node)
	var buckets []struct {
		UpTo  int64 `json:"up_to"` // 0 for the last one
		Count int64
	}
	if err := c.get("/api/message-sizes", &buckets); err != nil {
		return err
	}
	var total int64
	for _, b := range buckets {
		total += b.Count
	}
	r := rows{columns: []string{"Message Size", "Count", "Percentage"}}
	for i, b := range buckets {
		label := "below " + roundSize(b.UpTo)
		if i > 0 && b.UpTo == 0 {
			label = "above " + roundSize(buckets[i-1].UpTo)
		} else if i > 0 {
			label = "between " + roundSize(buckets[i-1].UpTo) + " and " + roundSize(b.UpTo)
		}
		r.list = append(r.list, []any{label, b.Count, fmt.Sprintf("%.2f", 100*float64(b.Count)/float64(max(total, 1)))})
	}
	return c.printAs("pretty_table", r)
}

// roundSize formats a bucket's bound, such as 10KB.
func roundSize(n int64) string {
	switch {
	case n >= 1e6:
		return fmt.Sprint(n/1e6, "MB")
	case n >= 1e3:
		return fmt.Sprint(n/1e3, "KB")
	}
	return fmt.Sprint(n, "B")
}
