package findings

import (
	"testing"
	"time"

	"amqpd/internal/api/limituse"
)

func TestLimits(t *testing.T) {
	const now = 1 << 40
	connections := func(used, most int64) limituse.Use {
		return limituse.Use{Key: limituse.Key{Limit: "max-connections", Scope: limituse.Vhost, Name: "/"}, Unit: "connections", Used: used, Max: most}
	}
	certificate := func(life, left time.Duration) limituse.Use {
		end := now + left.Milliseconds()
		return limituse.Use{Key: limituse.Key{Name: "c.pem", Node: "n"}, Unit: "certificate", ValidFrom: end - life.Milliseconds(), ExpiresAt: end}
	}
	disk := limituse.Key{Limit: limituse.Disk, Scope: limituse.Node, Node: "n"}
	for _, c := range []struct {
		use  limituse.Use
		want string
	}{
		{connections(0, 0), ""},
		{connections(1, 1), ""},
		{connections(23, 30), ""},
		{connections(24, 30), "warning: Virtual host “/” is near max-connections: 24 of 30 connections"},
		{connections(30, 30), "critical: Virtual host “/” has reached max-connections: 30 of 30 connections"},
		{limituse.Use{Key: disk, Max: 900, Margin: 1000}, "warning: Node n has 900 B of disk space left before disk-free-limit"},
		{limituse.Use{Key: disk, Used: 900, Max: 900, Covered: true}, ""},
		{certificate(day, 8*time.Hour), ""},
		{certificate(3650*day, 29*day), ""},
		{certificate(day, 2*time.Hour), "warning: A certificate of c.pem on n expires in 2 h 0 min"},
		{certificate(365*day, 27*day), "warning: A certificate of c.pem on n expires in 27 d 0 h"},
		{certificate(0, -time.Minute), "critical: A certificate of c.pem on n expired 1 min ago"},
	} {
		got := ""
		for _, f := range ofLimits([]limituse.Use{c.use}, now) {
			got += f.Severity.String() + ": " + f.Summary
		}
		if got != c.want {
			t.Errorf("%+v: got %q, want %q", c.use, got, c.want)
		}
	}
}
