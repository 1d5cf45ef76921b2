package amqp10

import (
	"fmt"
	"net/http"
	"os"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

var flags = []string{"--password-hashing=rabbit_password_hashing_sha256", "--max-message-size=2MiB"}

// setup has the node that clients use, and the one with their queues.
type setup struct {
	*testing.T
	front, home *node.Node
	kind        string // of queues
}

var names atomic.Int64

func newName() string { return fmt.Sprint("n", names.Add(1)) }

// queue declares a queue with further arguments, each of which is a pair of JSON.
func (s setup) queue(arguments ...string) string {
	name := newName()
	all := strings.Join(append(arguments, `"x-queue-type":"`+s.kind+`"`), ",")
	s.home.Ask("PUT", "/api/queues/%2F/"+name, `{"durable":true,"arguments":{`+all+`}}`)
	return name
}

func (s setup) dial() *client { return dial(s.T, s.front) }

func (s setup) awaitGone(path string) {
	s.Helper()
	must.Eventually(s, path+" is gone", func() bool {
		status, _ := s.front.Request("GET", path, "")
		return status == http.StatusNotFound
	})
}

func TestBehaviour(t *testing.T) {
	t.Parallel()
	single, cluster := amqpd.Start(t, flags...), amqpd.StartCluster(t, 3, flags...)
	for name, s := range map[string]setup{
		"classic": {front: single, home: single, kind: "classic"}, "quorum": {front: single, home: single, kind: "quorum"},
		"classic elsewhere": {front: cluster.Nodes[1], home: cluster.Nodes[0], kind: "classic"},
		"quorum elsewhere":  {front: cluster.Nodes[2], home: cluster.Nodes[0], kind: "quorum"},
	} {
		for _, test := range []func(setup){
			exactBytes, otherProtocols, outcomes, publisherOutcomes, smallWindow, refusalKeepsSession, deletedQueue, addresses, directReply,
			management, permissions, badInput, transactions, selectors, subscriptions, sharedSubscriptions, deliveryTime, soleContainer,
			incompleteTransactions, refusedSubscription, vhostRefusals, permissionTaken,
			subscriptionRights, namesWithABar, joinWhileLastLeaves, orderlyClose, deadLetters, absoluteExpiry, largeProperties,
			jmsRefusals, jmsAddresses, refusedCommit, acceptAfterDetach, acrossSessions, successorKeepsOrder, convertedDeadLetter,
			releasedWaits, outcomeKeepsTypes, badCC, unfinishedRequests, nullInAFilter, retryTime, toldIfActive, rejectionInfo, firstCreditOfPython,
		} {
			_, function, _ := strings.Cut(runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name(), ".")
			t.Run(function+"/"+name, func(t *testing.T) {
				t.Parallel()
				test(setup{t, s.front, s.home, s.kind})
			})
		}
	}
}
