package manual

import (
	"path"
	"strings"
	"testing"
)

// releasedNames has all pages of 0.7.0, and the sections that its messages name.
const releasedNames = `
reference/alerts reference/amqp10 reference/arguments reference/authentication reference/backup reference/clients
reference/cluster reference/commands reference/containers reference/delivery reference/differences reference/findings
reference/http-api reference/import-plan reference/limits reference/logs reference/metrics reference/migrate
reference/mqtt reference/performance-cloud reference/performance reference/rabbitmq-configuration reference/refusals
reference/releases reference/reliability reference/settings reference/shovels-and-federation reference/stomp
reference/storage reference/streams reference/transactions run/backup run/checklist run/cluster run/compare-replicas
run/configuration run/console run/failures run/kubernetes run/ldap-and-oauth run/load-balancer run/maintenance
run/memory-and-disk run/monitoring run/quotas run/recovery run/replication run/slow-queues run/tls run/tracing
run/troubleshooting run/upgrade run/users run/zones start/concepts start/failover start/first-program start/install
start/migrate-from-rabbitmq use/amqp10 use/confirms use/connections use/consumers use/deduplication-and-ordering
use/embedding use/exchanges use/federation use/frameworks use/go-client use/mqtt use/policies use/prepared-messages
use/queues use/retry-and-delay use/selectors use/shovels use/stomp use/streams use/ttl-and-dead-letters
reference/cluster#clocks run/upgrade#go-back`

// A name that amqpd help has accepted still prints a page, with or without its folder.
func TestFind_ReleasedNamesKeepWorking(t *testing.T) {
	for name := range strings.FieldsSeq(releasedNames) {
		for _, link := range []string{name, path.Base(name)} {
			if len(Find(link)) == 0 {
				t.Errorf("%s finds no page; add its present place to the table in moved.go", link)
			}
		}
	}
}

// Each former name leads to the text that the table names, and no present page hides an entry.
func TestFind_MovedPages(t *testing.T) {
	for former, present := range moved {
		got, want := Find(former), Find(present)
		if len(got) != 1 || len(want) != 1 || got[0] != want[0] {
			t.Errorf("%s does not lead to %s", former, present)
		}
	}
}

// A link to a section of a former page leads to the place of that page.
func TestFind_SectionOfMovedPage(t *testing.T) {
	found := Find("../run/compare-replicas.md#who-should-run-it")
	if len(found) != 1 || found[0].Title() != "Compare the replicas" {
		t.Errorf("found %.80q", found)
	}
}
