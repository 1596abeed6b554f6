package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
	"github.com/warrenmq/warren/protocol/mqtt"
)

const (
	mqttSubscribers  = 3
	mqttPayloadBytes = 256
)

// mqttLoad is a workload in which each publisher sends to one of the subscribers.
type mqttLoad struct{ publishers, window int }

var mqttLoads = []mqttLoad{{3, systems.MQTTWindow}, {300, 1}}

func measureMQTT(ctx context.Context, s settings, t *table) error {
	if err := measureMQTTLoad(ctx, s, t); err != nil {
		return err
	}
	return measureMQTTClients(ctx, s, t)
}

// mqttSystems returns the systems that the flags select, Warren first.
func (s settings) mqttSystems() ([]systems.System, error) {
	rabbit := s.rabbitMQ
	s.rabbitMQ, s.mqtt = false, true
	all, err := s.systems()
	if rabbit {
		r, failed := systems.RabbitMQWithMQTT(os.Getenv("RABBITMQ_SCRIPTS"))
		all, err = append(all, r), cmp.Or(err, failed)
	}
	if s.mosquitto != "" {
		path, failed := filepath.Abs(s.mosquitto)
		all, err = append(all, systems.Mosquitto(path)), cmp.Or(err, failed)
	}
	return all, err
}

// startMQTT starts a system and waits until every node accepts a client. A new Warren cluster first has
// to raise its feature level.
func startMQTT(ctx context.Context, s systems.System) (cluster, error) {
	c, err := start(ctx, s)
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for node := 0; err == nil && node < len(c.MQTT); {
		_, refused := dialMQTT(ctx, c.MQTT[node], mqtt.Login{ClientID: fmt.Sprint("first", node)})
		if refused == nil {
			node++
			continue
		}
		time.Sleep(100 * time.Millisecond)
		if ctx.Err() != nil {
			c.Stop()
			err = fmt.Errorf("%s: %w", s.Name, refused)
		}
	}
	return c, err
}

// measureMQTTLoad measures QoS 1 throughput from publishers to persistent subscribers.
func measureMQTTLoad(ctx context.Context, s settings, t *table) error {
	s.serveFlags = smallMemory
	all, err := s.mqttSystems()
	if err != nil {
		return err
	}
	return inRounds(ctx, all, s.rounds, startMQTT, func(c cluster) error {
		for _, load := range mqttLoads {
			figures, err := load.sample(ctx, c, s.duration)
			if err != nil {
				return err
			}
			t.add(fmt.Sprintf("%d publishers, window %d", load.publishers, load.window), c.name, figures...)
		}
		return nil
	})
}

// mqttRuns numbers the samples, each of which has its own sessions and topics.
var mqttRuns atomic.Int64

// sample publishes for a duration, and counts the time until the last delivery.
func (l mqttLoad) sample(ctx context.Context, c cluster, duration time.Duration) ([]figure, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	run := mqttRuns.Add(1)
	id := func(i int) string { return fmt.Sprintf("%d-%d", run, i) }
	topic := func(i int) string { return "load/" + id(i%mqttSubscribers) }
	clients := make([]*mqttClient, mqttSubscribers+l.publishers) // the subscribers come first
	err := bench.InParallel(len(clients), 16, func(i int) (err error) {
		clients[i], err = dialMQTT(ctx, c.MQTT[i%len(c.MQTT)], mqtt.Login{ClientID: id(i)})
		if err == nil && i < mqttSubscribers {
			err = clients[i].subscribe(topic(i))
		}
		return err
	})
	if err == nil && c.name == rabbitMQ { // fails unless the queue is replicated
		err = c.Recover(ctx, "mqtt-subscription-"+id(0)+"qos1")
	}
	if err != nil {
		return nil, err
	}
	var published, delivered atomic.Int64
	cost, err := c.costOf(func() error {
		end := time.Now().Add(duration)
		return bench.InParallel(len(clients), len(clients), func(i int) error {
			if i < mqttSubscribers {
				n, err := receiveNumbered(clients[i], l.publishers/mqttSubscribers)
				delivered.Add(int64(n))
				return err
			}
			n, err := publishNumbered(clients[i], topic(i), i, l.window, end)
			published.Add(int64(n))
			return err
		})
	})
	if err == nil && published.Load() != delivered.Load() {
		err = fmt.Errorf("%d messages were acknowledged, but %d delivered", published.Load(), delivered.Load())
	}
	n := float64(delivered.Load())
	return []figure{{"messages/s", n / cost.elapsed.Seconds()}, {"CPU µs/message", cost.cpu.Seconds() * 1e6 / n}}, err
}

// publishNumbered sends payloads that start with the publisher, a sequence number and a byte that marks
// the last one.
func publishNumbered(c *mqttClient, topic string, publisher, window int, end time.Time) (int, error) {
	payload := make([]byte, mqttPayloadBytes)
	binary.BigEndian.PutUint32(payload, uint32(publisher))
	return c.publish(window, func(i int) (string, []byte, bool) {
		binary.BigEndian.PutUint32(payload[4:], uint32(i))
		if time.Until(end) < 0 {
			payload[8] = 1
		}
		return topic, payload, payload[8] == 1
	})
}

// receiveNumbered counts messages up to each publisher's last. It fails at a gap or a duplicate.
func receiveNumbered(c *mqttClient, publishers int) (n int, err error) {
	for next := map[uint32]uint32{}; publishers > 0; n++ {
		payload, err := c.receive()
		if err != nil || len(payload) != mqttPayloadBytes {
			return n, cmp.Or(err, fmt.Errorf("got a payload of %d bytes", len(payload)))
		}
		from, number := binary.BigEndian.Uint32(payload), binary.BigEndian.Uint32(payload[4:])
		if number != next[from] {
			return n, fmt.Errorf("got message %d of publisher %d, want %d", number, from, next[from])
		}
		next[from]++
		publishers -= int(payload[8])
	}
	return n, c.ping()
}

// cost is what a step took, summed over the nodes.
type cost struct {
	elapsed, cpu time.Duration
	grown        int64 // bytes of resident memory
}

func (c cluster) costOf(step func() error) (cost, error) {
	before, errBefore := usage.Of(c.Processes())
	begin := time.Now()
	err := step()
	elapsed := time.Since(begin)
	after, errAfter := usage.Of(c.Processes())
	return cost{elapsed, after.CPU - before.CPU, after.Resident - before.Resident}, cmp.Or(err, errBefore, errAfter)
}
