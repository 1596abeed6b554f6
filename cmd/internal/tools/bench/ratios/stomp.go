package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
)

const (
	stompWindow    = 500 // messages without a receipt, or without an ACK
	stompBodyBytes = 256
)

// stompSystems returns the systems that the flags select, Warren first.
func (s settings) stompSystems() ([]systems.System, error) {
	rabbit := s.rabbitMQ
	s.rabbitMQ, s.stomp = false, true
	all, err := s.systems()
	if !rabbit {
		return all, err
	}
	r, failed := systems.RabbitMQWithSTOMP(os.Getenv("RABBITMQ_SCRIPTS"))
	return append(all, r), cmp.Or(err, failed)
}

// measureSTOMPLoad measures the throughput of one publisher, quorum queue and consumer per node.
func measureSTOMPLoad(ctx context.Context, s settings, t *table) error {
	all, err := s.stompSystems()
	if err != nil {
		return err
	}
	return inRounds(ctx, all, s.rounds, start, func(c cluster) error {
		figures, err := sampleSTOMPLoad(ctx, c, s.duration)
		if err == nil {
			t.add(fmt.Sprintf("%d publishers, window %d", len(c.STOMP), stompWindow), c.name, figures...)
		}
		return err
	})
}

func sampleSTOMPLoad(ctx context.Context, c cluster, duration time.Duration) (_ []figure, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Each sample has new queues, because RabbitMQ can lose the acknowledgements before a DISCONNECT.
	nodes, prefix := len(c.STOMP), rand.Text()[:8]
	queue := func(i int) string { return prefix + strconv.Itoa(i%nodes) }
	clients := make([]*stompClient, 2*nodes) // the consumers come first
	for i := 0; i < len(clients) && err == nil; i++ {
		if clients[i], err = dialSTOMP(ctx, c.STOMP[i%nodes], 32<<10); err == nil && i < nodes {
			err = clients[i].call(fmt.Sprintf("SUBSCRIBE\ndestination:/queue/%s\nid:1\nx-queue-type:quorum\n"+
				"ack:client-individual\nprefetch-count:%d\nreceipt:1", queue(i), stompWindow), "RECEIPT")
		}
	}
	if err == nil && c.name == rabbitMQ { // fails unless the queue is replicated
		err = c.Recover(ctx, queue(0))
	}
	if err != nil {
		return nil, err
	}
	var delivered atomic.Int64
	used, err := c.costOf(func() error {
		end := time.Now().Add(duration)
		return bench.InParallel(len(clients), len(clients), func(i int) error {
			if i < nodes {
				return clients[i].receiveNumbered(&delivered)
			}
			return clients[i].sendNumbered(queue(i), end)
		})
	})
	n := float64(delivered.Load())
	return []figure{{"messages/s", n / used.elapsed.Seconds()}, {"CPU µs/message", used.cpu.Seconds() * 1e6 / n}}, err
}

// sendNumbered sends bodies that end with their number, and waits for all receipts. The last message
// has the header "last".
func (c *stompClient) sendNumbered(queue string, end time.Time) (err error) {
	head := fmt.Sprintf("SEND\ndestination:/amq/queue/%s\npersistent:true\nreceipt:1\ncontent-length:%d", queue, stompBodyBytes)
	var body []byte
	for sent, confirmed, last := 0, 0, false; err == nil && (!last || confirmed < sent); confirmed++ {
		for ; !last && sent-confirmed < stompWindow; sent++ {
			if last = time.Until(end) < 0; last {
				head += "\nlast:true"
			}
			body = fmt.Appendf(body[:0], "%*d", stompBodyBytes, sent)
			c.send(head, body)
		}
		_, err = c.expect("RECEIPT")
	}
	return err
}

// receiveNumbered acknowledges and counts messages up to the last. It fails at a gap or a duplicate.
func (c *stompClient) receiveNumbered(count *atomic.Int64) error {
	for n, last := 0, false; !last; n++ {
		frame, err := c.expect("MESSAGE")
		if err != nil || !bytes.HasSuffix(frame, []byte(" "+strconv.Itoa(n))) {
			return cmp.Or(err, fmt.Errorf("got %q, want message %d", frame, n))
		}
		_, rest, _ := bytes.Cut(frame, []byte("\nack:"))
		id, _, _ := bytes.Cut(rest, []byte("\n"))
		last = bytes.Contains(frame, []byte("\nlast:"))
		c.send("ACK\nid:"+string(id), nil)
		count.Add(1)
	}
	return c.call("DISCONNECT\nreceipt:1", "RECEIPT")
}

func measureSTOMPClients(ctx context.Context, s settings, t *table) error {
	all, err := s.stompSystems()
	if err != nil {
		return err
	}
	return compareSizes(ctx, all, s.rounds, start, t, max(s.connections, 10), "subscribers", sampleSubscribers)
}

// sampleSubscribers lets n clients subscribe to one topic at once, move to another node, and receive a
// message. Memory is the growth since the start.
func sampleSubscribers(ctx context.Context, c cluster, n int) (figures []figure, _ error) {
	const topic, bufferBytes = "\ndestination:/topic/news", 1 << 10
	clients, grown := make([]*stompClient, n), int64(0)
	connect := func(i, node int) (err error) {
		if clients[i], err = dialSTOMP(ctx, c.STOMP[node%len(c.STOMP)], bufferBytes); err != nil {
			return err
		}
		return clients[i].call("SUBSCRIBE\nid:1\nreceipt:1"+topic, "RECEIPT")
	}
	for _, step := range []struct {
		name string
		each func(i int) error
	}{
		{"connect", func(i int) error { return connect(i, i) }},
		{"reconnect", func(i int) error { return cmp.Or(clients[i].socket.Close(), connect(i, i+1)) }},
		{"deliver", func(i int) error {
			if i == 0 {
				clients[i].send("SEND"+topic, nil)
			}
			_, err := clients[i].expect("MESSAGE")
			return err
		}},
	} {
		var used cost
		worst, err := c.worstConfirm(ctx, func() (err error) {
			used, err = c.costOf(func() error { return bench.InParallel(n, n, step.each) })
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", step.name, err)
		}
		grown += used.grown
		figures = append(figures, figure{step.name + ", ms", milliseconds(used.elapsed)},
			figure{step.name + ", CPU ms", milliseconds(used.cpu)}, figure{step.name + ", MiB", mebibytes(grown)},
			figure{step.name + ", worst AMQP confirm, ms", milliseconds(worst)})
	}
	return figures, nil
}
