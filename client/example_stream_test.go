package client_test

import (
	"context"
	"fmt"
	"log"

	"github.com/warrenmq/warren/broker/brokertest"
	"github.com/warrenmq/warren/client"
)

func ExampleStreamOptions() {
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
	stream := client.Queue{Name: "orders", Arguments: map[string]any{"x-queue-type": "stream", "x-max-age": "7D"}}
	if _, err := ch.DeclareQueue(ctx, stream); err != nil {
		log.Fatal(err)
	}
	for _, region := range []string{"eu", "us", "eu"} {
		m := client.Message{Body: []byte("order from " + region), Headers: map[string]any{client.FilterValueHeader: region}}
		if _, err := ch.Publish(ctx, "", "orders", m); err != nil {
			log.Fatal(err)
		}
	}

	// The first run creates the cursor at the first message. The second resumes at the cursor.
	billing := client.StreamOptions{Start: client.FromFirst(), Cursor: "billing", Filter: []string{"eu"}}
	for run := 1; run <= 2; run++ {
		running, stop := context.WithCancel(ctx)
		err := ch.Handle(running, "orders", client.HandleOptions{Stream: billing}, func(_ context.Context, d *client.Delivery) error {
			offset, _ := d.Offset()
			fmt.Printf("run %d, offset %d: %s\n", run, offset, d.Body)
			stop()
			return nil
		})
		stop()
		if err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// run 1, offset 0: order from eu
	// run 2, offset 2: order from eu
}
