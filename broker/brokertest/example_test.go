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
	if _, err := ch.DeclareQueue(ctx, client.Queue{Name: "greetings"}); err != nil {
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

func ExampleCluster() {
	c, err := brokertest.NewCluster() // in a test: c := brokertest.StartCluster(t)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx := context.Background()
	conn, err := client.Dial(ctx, c.NativeAddrs())
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close(ctx)
	ch, err := conn.Channel(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := ch.DeclareQueue(ctx, client.Queue{Name: "jobs"}); err != nil {
		log.Fatal(err)
	}
	if _, err := ch.Publish(ctx, "", "jobs", client.Message{Body: []byte("replicated")}); err != nil {
		log.Fatal(err)
	}

	leader, err := c.Leader()
	if err != nil {
		log.Fatal(err)
	}
	if err := leader.Stop(); err != nil {
		log.Fatal(err)
	}
	queue, err := ch.DeclareQueue(ctx, client.Queue{Name: "jobs"}) // on the new leader
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("messages:", queue.Messages)
	// Output: messages: 1
}
