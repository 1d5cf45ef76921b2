// Package reconnect keeps a client working when its node fails. RabbitMQ's Go client reports a lost
// connection as an error, and this loop answers it by connecting to the next node.
package reconnect

import (
	"errors"
	"log"
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// LocalCluster lists the nodes that `make cluster` starts. A URL without a login means guest:guest.
const LocalCluster = "amqp://localhost:5672,amqp://localhost:5673,amqp://localhost:5674"

const (
	firstPause   = 100 * time.Millisecond
	longestPause = 5 * time.Second
)

// Run calls work with a new channel until it returns nil, and moves to the next URL after each error.
// Nothing survives a connection, so work must declare, enable confirms and subscribe each time.
// Run gives up only on an error that another attempt cannot fix.
func Run(urls []string, work func(*amqp.Channel) error) error {
	for _, url := range urls {
		if _, err := amqp.ParseURI(url); err != nil {
			return err
		}
	}
	pause := firstPause
	for attempt := 0; ; attempt++ {
		began := time.Now()
		err := session(urls[attempt%len(urls)], work)
		if err == nil || permanent(err) {
			return err
		}
		log.Printf("%v; trying the next node", err)
		if time.Since(began) > longestPause {
			pause = firstPause
		}
		time.Sleep(pause/2 + rand.N(pause/2)) // random, so that clients do not all return at once
		pause = min(2*pause, longestPause)
	}
}

// session runs work on one connection. Dial enables heartbeats, which detect a node that goes silent.
func session(url string, work func(*amqp.Channel) error) error {
	conn, err := amqp.Dial(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	log.Printf("connected to %s", conn.RemoteAddr())
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	if err = work(ch); err != nil && ch.IsClosed() {
		if reason := <-closed; reason != nil {
			return reason // says more than the call that failed because of it
		}
	}
	return err
}

// permanent reports whether the broker refused a permission or a declaration. A failed login is tried
// again, because the library reports a node that dies during the login with the same error.
func permanent(err error) bool {
	var refusal *amqp.Error
	return errors.As(err, &refusal) && refusal.Server && (refusal.Code == amqp.AccessRefused || refusal.Code == amqp.PreconditionFailed)
}
