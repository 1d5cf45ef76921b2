package console

import (
	"strings"
	"testing"
)

func TestStandby_Card(t *testing.T) {
	n := start(t)
	n.Ask("PUT", "/api/queues/%2F/orders", `{"durable":true}`)
	const fields = `"name":"dr1","dir":"/srv/points","interval":10000,"keep":86400000,"has_point":true,"point_age":4000`
	n.Ask("PUT", "/api/standbys/ID1", `{`+fields+`}`)
	p := n.asGuest()
	p.says("Standby on dr1")
	p.says("4 s old when reported")

	n.Ask("PUT", "/api/standbys/ID1", `{`+fields+`,"ended":true}`)
	p.says("none at the last report")

	n.Ask("PUT", "/api/standbys/ID1", `{`+fields+`,"ended":true,"error":"no space left on device","behind":[{"vhost":"/","name":"orders","lacking":7}]}`)
	p.visit("cluster")
	p.says("orders lacks 7 messages")
	p.says("no space left on device")
	p.press("Forget")
	p.press("Forget standby")
	p.says("Standby forgotten")
	n.gone("/global-parameters/internal_imported_standby_ID1")
}

func TestStandby_CardCountsAllQueuesBehind(t *testing.T) {
	n := start(t)
	stale := strings.Repeat(`{"vhost":"/","name":"orders"},`, 9) + `{"vhost":"/","name":"mail"}`
	n.Ask("PUT", "/api/standbys/ID1", `{"name":"dr1","interval":10000,"has_point":true,"stale":[`+stale+`],"more_queues":24}`)
	p := n.asGuest()
	p.says("and 24 more queues")
	p.until("the badge", `[...document.querySelectorAll('.badge')].some(b => b.textContent === 'behind')`)
	p.fits("standby-behind", "")
}
