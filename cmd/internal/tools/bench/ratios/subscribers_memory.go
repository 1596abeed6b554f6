package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// idleProtocol connects idle subscribers of one protocol. Each has a queue that ends with its
// connection, and acknowledges its messages.
type idleProtocol struct {
	name string
	// subscribe connects client i, whose connection closes when ctx ends.
	subscribe func(ctx context.Context, c cluster, i int) error
}

var idleProtocols = []idleProtocol{{"mqtt", subscribeMQTT}, {"amqp", subscribeAMQP}, {"stomp", subscribeSTOMP}}

// idleSettings holds the flags of subscribers-memory.
type idleSettings struct {
	clients   int
	sizes     []int // of the clusters
	protocols []idleProtocol
}

func (s *idleSettings) register(flags *flag.FlagSet) {
	s.sizes, s.protocols = []int{1, systems.Size}, idleProtocols
	flags.IntVar(&s.clients, "idle", 8000, "subscribers-memory: number of clients")
	flags.Func("idle-nodes", "subscribers-memory: measure only a cluster of this size", func(text string) error {
		size, err := strconv.ParseUint(text, 10, 3)
		s.sizes = []int{max(int(size), 1)}
		return err
	})
	flags.Func("idle-protocol", "subscribers-memory: measure only mqtt, amqp or stomp", func(name string) error {
		i := slices.IndexFunc(idleProtocols, func(p idleProtocol) bool { return p.name == name })
		if i < 0 {
			return errors.New("must be mqtt, amqp or stomp")
		}
		s.protocols = idleProtocols[i : i+1]
		return nil
	})
}

// measureSubscribersMemory measures how much idle subscribers raise the resident memory of all
// nodes. Each sample has a new cluster, and ends -duration after the last client has subscribed.
func measureSubscribersMemory(ctx context.Context, s settings, t *table) error {
	if s.idle.clients < 1 {
		return errors.New("-idle must be at least 1")
	}
	for round := range s.rounds {
		for _, size := range s.idle.sizes {
			all, err := s.idleSystems(size)
			if err != nil {
				return err
			}
			for _, p := range s.idle.protocols {
				for system := range slices.Chunk(inTurn(all, round), 1) {
					err := inRounds(ctx, system, 1, startMQTT, func(c cluster) error {
						return p.sample(ctx, c, s.idle.clients, s.duration, t)
					})
					if err != nil {
						return err
					}
				}
			}
		}
	}
	return nil
}

// idleSystems returns the systems that the flags select, Warren first.
func (s settings) idleSystems(size int) ([]systems.System, error) {
	rabbit := s.rabbitMQ
	s.rabbitMQ, s.mqtt, s.stomp, s.nodes = false, true, true, size
	all, err := s.systems()
	if !rabbit {
		return all, err
	}
	r, failed := systems.RabbitMQWithPlugins(os.Getenv("RABBITMQ_SCRIPTS"), size)
	return append(all, r), cmp.Or(err, failed)
}

func (p idleProtocol) sample(ctx context.Context, c cluster, clients int, wait time.Duration, t *table) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	poll.Sleep(ctx, wait) // a node that has just started still frees memory
	used, err := c.costOf(func() error {
		err := bench.InParallel(clients, setupGoroutines, func(i int) error { return p.subscribe(ctx, c, i) })
		if err == nil && !poll.Sleep(ctx, wait) {
			return ctx.Err()
		}
		return err
	})
	if err == nil {
		t.add(fmt.Sprintf("%s, cluster of %d", p.name, len(c.MQTT)), c.name,
			figure{"KiB/client", float64(used.grown) / 1024 / float64(clients)})
	}
	return err
}

func subscribeMQTT(ctx context.Context, c cluster, i int) error {
	login := mqtt.Login{ClientID: strconv.Itoa(i), CleanStart: true, KeepAlive: 600}
	client, err := dialMQTT(ctx, c.MQTT[i%len(c.MQTT)], login)
	if err != nil {
		return err
	}
	return client.subscribe(deviceTopic(i))
}

func subscribeAMQP(ctx context.Context, c cluster, i int) error {
	client := new(consumer)
	err := client.open(c.AMQP[i%len(c.AMQP)])
	context.AfterFunc(ctx, client.close)
	if err != nil {
		return err
	}
	q, err := client.channel.QueueDeclare("", false, false, true, false, nil)
	if err == nil {
		_, err = client.channel.Consume(q.Name, "", false, false, false, false, nil)
	}
	return err
}

func subscribeSTOMP(ctx context.Context, c cluster, i int) error {
	client, err := dialSTOMP(ctx, c.STOMP[i%len(c.STOMP)], 1<<10)
	if err != nil {
		return err
	}
	return client.call(fmt.Sprintf("SUBSCRIBE\nid:1\nack:client-individual\nreceipt:1\ndestination:/topic/devices.%d", i), "RECEIPT")
}
