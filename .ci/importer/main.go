// Command importer embeds a node and connects to it. .ci/install builds it as a separate module.
package main

import (
	"context"
	"errors"
	"log"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster"
)

func main() {
	const anyPort = "127.0.0.1:0"
	node, err := server.New(server.Config{
		NativeAddr: anyPort,
		Cluster:    cluster.Config{DataDir: "data", BootstrapExpect: 1},
	})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	stopped := make(chan error)
	go func() { stopped <- node.Run(ctx) }()
	err = publish(ctx, node.NativeAddr())
	stop()
	if err := errors.Join(err, <-stopped); err != nil {
		log.Fatal(err)
	}
	log.Print("the embedded node confirmed a publish")
}

func publish(ctx context.Context, address string) error {
	connection, err := client.Dial(ctx, []string{address})
	if err != nil {
		return err
	}
	defer connection.Close(ctx)
	channel, err := connection.Channel(ctx)
	if err != nil {
		return err
	}
	_, err = channel.Publish(ctx, "amq.fanout", "", client.Message{Body: []byte("hello")})
	return err
}
