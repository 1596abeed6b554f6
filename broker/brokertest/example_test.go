package brokertest_test

import (
	"context"
	"fmt"
	"log"

	"github.com/warrenmq/warren/broker/brokertest"
	"github.com/warrenmq/warren/client"
)

func Example() {
	b, err := brokertest.New() // in a test: b := brokertest.Start(t)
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
	if _, err := ch.DeclareQueue(ctx, client.Queue{Name: "greetings", Durable: true}); err != nil {
		log.Fatal(err)
	}
	if _, err := ch.Publish(ctx, "", "greetings", client.Message{Body: []byte("hello")}); err != nil {
		log.Fatal(err)
	}
	d, err := ch.Get(ctx, "greetings", true)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(d.Body))
	// Output: hello
}
