package amqp_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The benchmarks run a complete node, including its log and disk, with a minimal client in the same
// process. cpu-ns/op is the CPU time of both; unlike ns/op, it is meaningful on a loaded machine.

// window is both the maximum number of unconfirmed publishes and the prefetch count.
const window = 2000

// BenchmarkPublish measures publishing with confirms.
func BenchmarkPublish(b *testing.B) {
	for _, size := range []int{256, 4 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			node := start(b, server.Config{})
			p := openLoad(b, node, "confirmed", nil)
			measure(b, size, func() { p.publish(b.N, size, 50) })
		})
	}
}

// BenchmarkDeliver measures publishing with confirms while a consumer receives and acknowledges the
// messages.
func BenchmarkDeliver(b *testing.B) {
	for _, size := range []int{256, 4 << 10, 64 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			node := start(b, server.Config{})
			measureAll(b, size, openLoads(b, node, 1), openLoads(b, node, 1), 50, 100)
		})
	}
}

// BenchmarkFeatures measures the cost of queue features by running BenchmarkDeliver's workload with
// 256-byte messages and various queue arguments.
func BenchmarkFeatures(b *testing.B) {
	for _, feature := range []struct {
		name      string
		arguments amqp091.Map
		levels    int
	}{
		{"none", nil, 0},
		{"quorum", amqp091.Map{"x-queue-type": "quorum"}, 0},
		{"ttl", amqp091.Map{"x-message-ttl": int64(3_600_000)}, 0},
		{"priorities-unused", amqp091.Map{"x-max-priority": int64(10)}, 0},
		{"priorities", amqp091.Map{"x-max-priority": int64(10)}, 10},
		{"limit", amqp091.Map{"x-max-length": int64(1_000_000)}, 0},
		{"refusing", amqp091.Map{"x-max-length": int64(1_000_000), "x-overflow": "reject-publish"}, 0},
		{"retry", amqp091.Map{"x-delayed-retry-min": int64(1000)}, 0},
	} {
		b.Run(feature.name, func(b *testing.B) {
			node := start(b, server.Config{})
			arguments := table(b, feature.arguments)
			publishers := openLoadsWith(b, node, 1, arguments)
			for i := range feature.levels {
				publishers[0].cycle = append(publishers[0].cycle,
					amqptest.Properties(b, amqp091.Properties{DeliveryMode: amqp091.Persistent, Priority: uint8(1 + i)}))
			}
			measureAll(b, 256, publishers, openLoadsWith(b, node, 1, arguments), 50, 100)
		})
	}
}

// BenchmarkSmallWrites runs BenchmarkDeliver's workload with four publishers and four consumers
// that do not batch writes, like RabbitMQ's Go client. The consumers ack every second delivery.
func BenchmarkSmallWrites(b *testing.B) {
	node := start(b, server.Config{})
	measureAll(b, 256, openLoads(b, node, 4), openLoads(b, node, 4), 1, 2)
}

// measureAll measures publishing and consuming b.N messages.
func measureAll(b *testing.B, size int, publishers, consumers []*benchLoad, batchSize, acknowledge int) {
	for _, c := range consumers {
		c.ch.Call(&amqp091.BasicQos{PrefetchCount: window})
		c.ch.Call(&amqp091.BasicConsume{Queue: c.queue})
	}
	measure(b, size, func() {
		var publishing, consuming sync.WaitGroup
		var taken atomic.Int64
		all := make(chan struct{})
		for _, c := range consumers {
			consuming.Go(func() {
				c.consume(acknowledge, func() {
					if taken.Add(1) == int64(b.N) {
						close(all)
					}
				})
			})
		}
		for i, p := range publishers {
			count := (b.N + i) / len(publishers)
			publishing.Go(func() { p.publish(count, size, batchSize) })
		}
		publishing.Wait()
		<-all
		for _, c := range consumers {
			c.finished.Store(true)
			_ = c.socket.SetReadDeadline(time.Unix(1, 0))
		}
		consuming.Wait()
	})
}

// measure times run and reports its CPU time.
func measure(b *testing.B, size int, run func()) {
	b.SetBytes(int64(size))
	b.ReportAllocs()
	b.ResetTimer()
	began := cpuTime(b)
	run()
	b.StopTimer()
	b.ReportMetric(float64(cpuTime(b)-began)/float64(b.N), "cpu-ns/op")
}

// benchLoad is a benchmark connection with channel 1 open in confirm mode.
type benchLoad struct {
	b        *testing.B
	queue    string
	socket   net.Conn
	ch       *amqptest.Channel
	reader   *amqp091.Reader
	finished atomic.Bool             // all messages have been consumed
	cycle    []amqp091.PropertyBytes // the properties of successive publishes, all of one size; may be nil
}

func openLoads(b *testing.B, n *node, count int) (all []*benchLoad) {
	return openLoadsWith(b, n, count, nil)
}

func openLoadsWith(b *testing.B, n *node, count int, arguments amqp091.Table) (all []*benchLoad) {
	for range count {
		all = append(all, openLoad(b, n, "consumed", arguments))
	}
	return all
}

func openLoad(b *testing.B, n *node, queue string, arguments amqp091.Table) *benchLoad {
	socket, err := net.Dial("tcp", n.AMQPAddr())
	if err != nil {
		b.Fatal(err)
	}
	c := amqptest.On(b, socket)
	c.Open(amqptest.Options{})
	l := &benchLoad{b: b, queue: queue, socket: socket, ch: c.Channel(1), reader: amqp091.NewReader(socket, 0)}
	l.ch.Call(&amqp091.QueueDeclare{Queue: queue, Durable: true, Arguments: arguments})
	l.ch.Call(&amqp091.ConfirmSelect{})
	return l
}

// publish publishes count messages, batchSize per write, and waits for all confirms.
func (l *benchLoad) publish(count, size, batchSize int) {
	_ = l.socket.SetDeadline(time.Time{})
	frames := l.frames(size, persistentBytes)
	batch := bytes.Repeat(frames, batchSize)
	if len(l.cycle) > 0 {
		batch = batch[:0]
		for i := range batchSize {
			frames = l.frames(size, l.cycle[i%len(l.cycle)])
			batch = append(batch, frames...)
		}
	}
	slots := make(chan struct{}, window)
	var confirming sync.WaitGroup
	confirming.Go(func() {
		for settled := uint64(0); settled < uint64(count); {
			var ack amqp091.BasicAck
			if err := l.next(amqp091.BasicAckID, &ack); err != nil {
				l.b.Error(err)
				return
			}
			for ; settled < ack.DeliveryTag; settled++ { // with one queue, confirms arrive in order
				<-slots
			}
		}
	})
	for sent := 0; sent < count; {
		n := min(batchSize, count-sent)
		for range n {
			slots <- struct{}{}
		}
		if _, err := l.socket.Write(batch[:n*len(frames)]); err != nil {
			l.b.Error(err)
			return
		}
		sent += n
	}
	confirming.Wait()
}

// frames encodes one publish.
func (l *benchLoad) frames(size int, p amqp091.PropertyBytes) []byte {
	frames := (&amqp091.BasicPublish{RoutingKey: []byte(l.queue)}).AppendFrame(nil, 1)
	return amqp091.AppendContent(frames, 1, p, make([]byte, size), 131_072)
}

// persistentBytes are encoded properties that set only delivery mode 2.
var persistentBytes = amqp091.PropertyBytes{0x10, 0x00, 2}

// consume receives deliveries until the benchmark ends and acks them in groups of batchSize.
func (l *benchLoad) consume(batchSize int, take func()) {
	_ = l.socket.SetDeadline(time.Time{})
	for taken := 1; ; taken++ {
		var d amqp091.BasicDeliver
		err := l.next(amqp091.BasicDeliverID, &d)
		if err == nil {
			err = l.skipContent()
		}
		if err == nil && taken%batchSize == 0 {
			_, err = l.socket.Write((&amqp091.BasicAck{DeliveryTag: d.DeliveryTag, Multiple: true}).AppendFrame(nil, 1))
		}
		if err != nil {
			if !l.finished.Load() {
				l.b.Error(err)
			}
			return
		}
		take()
	}
}

// skipContent reads and discards a content header and its body frames.
func (l *benchLoad) skipContent() error {
	if _, err := l.reader.Next(); err != nil {
		return err
	}
	header, err := l.reader.Payload()
	if err != nil {
		return err
	}
	for size := binary.BigEndian.Uint64(header[4:]); size > 0; {
		f, err := l.reader.Next()
		if err != nil {
			return err
		}
		size -= uint64(f.Size)
	}
	return nil
}

// next reads a method frame and decodes it into m. It fails unless the method is want.
func (l *benchLoad) next(want amqp091.MethodID, m interface{ Decode([]byte) error }) error {
	if _, err := l.reader.Next(); err != nil {
		return err
	}
	payload, err := l.reader.Payload()
	if err != nil {
		return err
	}
	id, args, err := amqp091.SplitMethod(payload)
	if err == nil && id != want {
		err = fmt.Errorf("got %s, want %s", id, want)
	}
	if err != nil {
		return err
	}
	return m.Decode(args)
}
