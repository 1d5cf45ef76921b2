// Command publish sends numbered messages to a queue, and repeats each one until the broker confirms it.
package main

import (
	"flag"
	"fmt"
	"log"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/examples/internal/reconnect"
)

func main() {
	urls := flag.String("urls", reconnect.LocalCluster, "the nodes, separated by commas")
	queue := flag.String("queue", "orders", "the queue to declare and publish to")
	count := flag.Int("count", 1000, "the number of messages")
	pause := flag.Duration("pause", 3*time.Millisecond, "the time between two messages")
	flag.Parse()

	confirmed := 0 // outlives a connection, so the next one continues with the unconfirmed message
	err := reconnect.Run(strings.Split(*urls, ","), func(ch *amqp.Channel) error {
		const durable, mandatory = true, true
		if _, err := ch.QueueDeclare(*queue, durable, false, false, false, nil); err != nil {
			return err
		}
		if err := ch.Confirm(false); err != nil {
			return err
		}
		returned := ch.NotifyReturn(make(chan amqp.Return, 1))
		for confirmed < *count {
			id := strconv.Itoa(confirmed + 1)
			message := amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: id, Body: []byte("order " + id)}
			confirm, err := ch.PublishWithDeferredConfirm("", *queue, mandatory, false, message)
			if err != nil {
				return err
			}
			if !confirm.Wait() {
				return fmt.Errorf("message %s was not confirmed", id)
			}
			if len(returned) > 0 { // an unroutable message is returned first, and then confirmed
				return fmt.Errorf("message %s reached no queue", id)
			}
			confirmed++
			time.Sleep(*pause)
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%d messages confirmed\n", confirmed)
}
