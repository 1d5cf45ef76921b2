package server_test

import (
	"context"
	"fmt"
	"log"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/server"
)

func Example() {
	node, err := server.Start(context.Background(), server.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop()

	conn, err := amqp.Dial("amqp://guest:guest@" + node.Addr("amqp"))
	if err != nil {
		log.Panic(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		log.Panic(err)
	}
	if _, err := ch.QueueDeclare("greetings", true, false, false, false, nil); err != nil {
		log.Panic(err)
	}
	if err := ch.Publish("", "greetings", false, false, amqp.Publishing{Body: []byte("hello")}); err != nil {
		log.Panic(err)
	}
	deliveries, err := ch.Consume("greetings", "", true, false, false, false, nil)
	if err != nil {
		log.Panic(err)
	}
	fmt.Printf("%s\n", (<-deliveries).Body)
	// Output: hello
}
