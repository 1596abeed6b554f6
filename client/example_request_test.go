package client_test

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/brokertest"
	"github.com/warrenmq/warren/client"
)

func ExampleChannel_Request() {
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
	if _, err := ch.DeclareQueue(ctx, client.Queue{Name: "upper"}); err != nil {
		log.Fatal(err)
	}

	var responder sync.WaitGroup
	defer responder.Wait()
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	responder.Go(func() {
		_ = ch.Handle(limited, "upper", client.HandleOptions{}, func(ctx context.Context, d *client.Delivery) error {
			return d.Reply(ctx, client.Message{Body: bytes.ToUpper(d.Body)})
		})
	})

	reply, err := ch.Request(limited, "", "upper", client.Message{Body: []byte("hello")})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(reply.Body))
	// Output: HELLO
}
