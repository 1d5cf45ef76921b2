package mgmt

import (
	"strings"
	"testing"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/webhook"
	"amqpd/test/node/memcluster"
)

func TestRelease050_GetsNoNamesAndNoStrictDelete(t *testing.T) {
	lastIsOld := func(i int, o *broker.Options) {
		if i == 2 {
			o.Version = "0.5.0"
		}
	}
	memcluster.RunWith(t, 3, lastIsOld, func(w *memcluster.Cluster) {
		n, old := apiOf(w, 0), apiOf(w, 2)
		old.want(201, "", "PUT", "/api/queues/%2F/old", `{"durable":true}`)
		n.want(201, "", "PUT", "/api/queues/%2F/new", `{"durable":true}`)
		n.want(400, "", "DELETE", "/api/queues/%2F/old?if-empty=true&strict=true", "")
		n.want(204, "", "DELETE", "/api/queues/%2F/new?if-empty=true&strict=true", "")

		f := webhook.Finding{ID: someFinding, Vhost: "private", Name: "private", User: "private", Summary: "private"}
		n.announcer.Store(map[string]*webhook.Record{f.ID: {Finding: f}})
		got := n.ask("GET", "/api/global-parameters/"+meta.AnnouncedPrefix+f.ID, "").Body.String()
		if !strings.Contains(got, f.ID) || strings.Contains(got, "private") {
			w.T.Errorf("the record is %s", got)
		}
	})
}
