package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/warrenmq/warren/broker/brokertest"
	"github.com/warrenmq/warren/client"
)

func ExampleChannel_Handle() {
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

	running, stop := context.WithCancel(ctx) // a service would use signal.NotifyContext
	defer stop()
	err = ch.Handle(running, "invoices", client.HandleOptions{Concurrency: 4}, func(_ context.Context, d *client.Delivery) error {
		if !d.Redelivered {
			fmt.Printf("%s failed\n", d.Body)
			return errors.New("database unavailable") // an error requeues the message
		}
		fmt.Printf("%s stored\n", d.Body)
		stop()
		return nil // the message is acknowledged before Handle returns
	})
	fmt.Println("stopped:", err)
	// Output:
	// invoice 42 failed
	// invoice 42 stored
	// stopped: <nil>
}
