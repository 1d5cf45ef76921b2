package world

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"time"

	"amqpd/test/sim/network"
)

// This file has the clients that give up on a request and repeat it through another node, and follows their requests
// through the nodes. A client cannot tell a request that was slow on the network from one that a node has kept, so the
// overlay reports when a node begins a removal, and for which connection.

// lateAfter is how long a node may hold a request and still run it without its client, since some never wait for their last answer.
const lateAfter = time.Second

// errand is work for a connection of its own.
type errand struct {
	port int
	work func(net.Conn) error
}

// attempt is one connection of an impatient client.
type attempt struct {
	name     string
	node     *node
	socket   net.Conn // nil if the node has not accepted it
	err      error
	ended    time.Duration
	removals map[string]uint64 // those that have begun, with the ID of the queue for a delete
	purges   int
	lastStep time.Duration // when a node last began or passed on a removal, or 0
}

func (a *attempt) String() string {
	return fmt.Sprintf("the request of %s from %v to %v", a.name, a.socket.LocalAddr(), a.node)
}

// anyTimeout is between 20 ms and 20 s, evenly on a logarithmic scale.
func anyTimeout() time.Duration { return 20 * time.Millisecond << rand.N(11) }

// try runs an errand. After the timeout, the client closes or resets the connection.
func (n *node) try(name string, timeout time.Duration, e errand) *attempt {
	w := n.w
	a, began := &attempt{name: name, node: n, removals: map[string]uint64{}}, w.now()
	a.err = n.visit(e.port, 0, func(socket net.Conn) error {
		a.socket = socket
		w.attempts[socket.LocalAddr().String()] = a
		giveUp := time.AfterFunc(timeout, func() {
			w.report.Events["clients that give up"]++
			if rand.N(3) == 0 {
				network.Reset(socket)
			}
			socket.Close()
		})
		defer giveUp.Stop()
		err := e.work(socket)
		w.logf("  %v at port %d, since %.4f: %v", a, e.port, began.Seconds(), err)
		return err
	})
	a.ended = w.now()
	return a
}

// next returns the node that a client tries after n.
func (n *node) next() *node { return n.w.nodes[(n.index+1)%len(n.w.nodes)] }

// persist tries any of the errands on one node after another, and returns all attempts. The last has succeeded.
func (w *World) persist(name string, errands ...errand) (attempts []*attempt) {
	for n := w.anyNode(); ; n = n.next() {
		a := n.try(name, anyTimeout(), anyOf(errands...))
		attempts = append(attempts, a)
		if a.err == nil {
			return attempts
		}
		time.Sleep(rand.N(600 * time.Millisecond))
	}
}

// byHTTP returns an errand for the HTTP API. alsoGood has the error statuses that count as a success.
func byHTTP(method, path string, body object, alsoGood ...int) errand {
	return errand{portHTTP, func(socket net.Conn) error {
		r, err := newRequest(method, "http://"+socket.RemoteAddr().String(), path, body)
		if err != nil {
			return err
		}
		r.SetBasicAuth("guest", "guest")
		if err := r.Write(socket); err != nil {
			return err
		}
		answer, err := http.ReadResponse(bufio.NewReader(socket), r)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		failed := answer.StatusCode >= http.StatusMultipleChoices && !slices.Contains(alsoGood, answer.StatusCode)
		if failed || bytes.Contains(text, []byte(`"routed":false`)) {
			return fmt.Errorf("%s: %s", answer.Status, text)
		}
		return err
	}}
}

// Relays is called before a node sends a purge or a delete to the queue's leader. client is the address of its connection.
func (w *World) Relays(client string) {
	if a := w.attempts[client]; a != nil {
		a.checkWanted("a call to the leader")
	}
}

// Removes is called before a node proposes to remove a definition for a client. id is that of a queue, or else 0.
func (w *World) Removes(client, what string, id uint64) {
	a := w.attempts[client]
	if a == nil {
		return
	}
	earlier, begun := a.removals[what]
	if id == 0 || !w.isDeleted(id) { // a node with old definitions may first try a queue that is long gone, which removes nothing
		a.removals[what] = id
	}
	a.checkWanted("the removal of " + what)
	if begun && earlier != id {
		w.violate("a request removes at most once", "%v deletes %s with the IDs %d and %d", a, what, earlier, id)
	}
}

// isDeleted reports whether some node knows that a queue was deleted, because that node lacks the queue and has a newer one.
func (w *World) isDeleted(id uint64) bool {
	for _, n := range w.nodes {
		if n.broker == nil {
			continue
		}
		view := n.broker.Definitions()
		_, exists := view.QueueByID(id)
		for q := range view.QueuesByID() {
			if !exists && q.ID > id {
				return true
			}
		}
	}
	return false
}

// Purges is called at the moment at which a leader purges a queue.
func (w *World) Purges(client, queue string) {
	if t := w.trafficNamed(queue); t != nil {
		t.purged = w.now()
		if t.usesBin {
			t.exposeToPurge()
		}
	}
	a := w.attempts[client]
	if a == nil {
		return
	}
	a.checkWanted("a purge")
	a.purges++
	if a.purges > 1 {
		w.violate("a request removes at most once", "%v purges again on %v", a, w.caller())
	}
}

// checkWanted checks a step of the calling node. What the client's node has only just read, or has passed on while the
// client was there, may act late.
func (a *attempt) checkWanted(step string) {
	w := a.node.w
	a.lastStep = w.now()
	w.logf("  %v begins %s for %v", w.caller(), step, a)
	if w.caller() == a.node && network.Abandoned(a.socket, lateAfter) {
		w.violate("no removal begins after its client has gone", "%s for %v", step, a)
	}
}
