package client_test

import (
	"context"
	"fmt"
	"log"

	"github.com/warrenmq/warren/broker/brokertest"
	"github.com/warrenmq/warren/client"
)

func ExampleDelivery_messageID() {
	b, err := brokertest.New()
	if err != nil {
		log.Fatal(err)
	}
	defer b.Close()
	ctx := context.Background()
	conn, err := client.Dial(ctx, []string{b.NativeAddr()})
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close(ctx)
	ch, err := conn.Channel(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := ch.DeclareQueue(ctx, client.Queue{Name: "invoices"}); err != nil {
		log.Fatal(err)
	}
	if _, err := ch.Publish(ctx, "", "invoices", client.Message{Body: []byte("invoice 42")}); err != nil {
		log.Fatal(err)
	}

	first, err := ch.Get(ctx, "invoices", false)
	if err != nil {
		log.Fatal(err)
	}
	if err := first.Nack(ctx, true); err != nil {
		log.Fatal(err)
	}
	second, err := ch.Get(ctx, "invoices", true)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("assigned by the broker:", first.MessageID != "")
	fmt.Println("same on redelivery:", second.MessageID == first.MessageID)
	// Output:
	// assigned by the broker: true
	// same on redelivery: true
}
