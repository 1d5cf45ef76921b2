// Command consume receives the messages of publish, and recognises duplicates by their IDs.
package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/examples/internal/reconnect"
)

func main() {
	urls := flag.String("urls", reconnect.LocalCluster, "the nodes, separated by commas")
	queue := flag.String("queue", "orders", "the queue to declare and consume")
	count := flag.Int("count", 1000, "stop after this many different messages")
	idle := flag.Duration("idle", time.Minute, "fail when no message has arrived for this long")
	flag.Parse()

	seen := map[string]bool{} // a real consumer stores the ID together with the result of its work
	err := reconnect.Run(strings.Split(*urls, ","), func(ch *amqp.Channel) error {
		const durable, autoAck, prefetch = true, false, 100
		if _, err := ch.QueueDeclare(*queue, durable, false, false, false, nil); err != nil {
			return err
		}
		if err := ch.Qos(prefetch, 0, false); err != nil {
			return err
		}
		deliveries, err := ch.Consume(*queue, "", autoAck, false, false, false, nil)
		if err != nil {
			return err
		}
		for len(seen) < *count {
			select {
			case d, open := <-deliveries:
				if !open {
					return errors.New("the consumer was cancelled")
				}
				if seen[d.MessageId] {
					log.Printf("skipping a duplicate of message %s", d.MessageId)
				}
				seen[d.MessageId] = true
				if err := d.Ack(false); err != nil { // only after the work, so that a crash loses nothing
					return err
				}
			case <-time.After(*idle):
				return nil
			}
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	if len(seen) < *count {
		log.Fatalf("only %d of %d messages arrived", len(seen), *count)
	}
	fmt.Printf("%d different messages received\n", len(seen))
}
