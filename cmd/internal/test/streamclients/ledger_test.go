package streamclients

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/ha"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/message"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
)

const (
	publisherName = "publisher"
	groupName     = "group"
	frameSize     = 10 // messages
	window        = 5 * frameSize
)

// ledger follows each partition from its publisher to the group. Message number n has the publishing
// ID n, so it must be at offset n, and the group must process it exactly once and in order.
type ledger struct {
	t          *testing.T
	mu         sync.Mutex
	partitions map[string]*partition
	violation  error // the first one
}

type partition struct {
	confirmed, processed int64  // numbers of messages
	active               string // the member that was activated last, unless it has stepped down
	sessions             int    // of the publisher
	activations          int
	late                 int // deliveries that reached a member after its turn
}

func newLedger(t *testing.T, partitions []string) *ledger {
	l := &ledger{t: t, partitions: map[string]*partition{}}
	for _, name := range partitions {
		l.partitions[name] = &partition{}
	}
	return l
}

// update changes a partition under the lock, and returns a copy.
func (l *ledger) update(name string, change func(*partition)) partition {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(l.partitions[name])
	return *l.partitions[name]
}

func (l *ledger) read(name string) partition { return l.update(name, func(*partition) {}) }

// startPublishers starts one per partition, because the client cannot name a super stream's publisher.
// A publisher stops only when all its messages are confirmed, or when the test ends.
func (l *ledger) startPublishers(address string) (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var publishers sync.WaitGroup
	for name := range l.partitions {
		publishers.Go(func() {
			for l.t.Context().Err() == nil {
				err := l.publish(ctx, address, name)
				if err == nil {
					return
				}
				l.t.Logf("the publisher of %s reconnects: %v", name, err)
				<-time.After(200 * time.Millisecond)
			}
		})
	}
	stop = func() { cancel(); publishers.Wait() }
	l.t.Cleanup(stop)
	return stop
}

// publish uses one connection until ctx ends. It first repeats a window of confirmed messages, and then
// the unconfirmed ones, so every reconnection needs deduplication.
func (l *ledger) publish(ctx context.Context, address, name string) error {
	env, err := dial(address)
	if err != nil {
		return err
	}
	defer env.Close()
	producer, err := env.NewProducer(name, stream.NewProducerOptions().SetProducerName(publisherName))
	if err != nil {
		return err
	}
	confirms := producer.NotifyPublishConfirmation()
	defer func() { go drain(confirms) }() // Close reports the unconfirmed messages
	known := l.update(name, func(p *partition) { p.sessions++ }).confirmed
	for next := max(0, known-window); next <= known || ctx.Err() == nil; next += window {
		if err := publishWindow(producer, confirms, next); err != nil {
			return err
		}
		l.update(name, func(p *partition) { p.confirmed = next + window })
		<-time.After(10 * time.Millisecond)
	}
	return nil
}

func drain(confirms stream.ChannelPublishConfirm) {
	for range confirms {
	}
}

func publishWindow(producer *stream.Producer, confirms stream.ChannelPublishConfirm, first int64) error {
	sent := make(chan error, 1)
	go func() {
		var frame []message.StreamMessage
		var err error
		for n := first; n < first+window && err == nil; n++ {
			m := amqp.NewMessage(strconv.AppendInt(nil, n, 10))
			m.SetPublishingId(n)
			if frame = append(frame, m); len(frame) == frameSize {
				err, frame = producer.BatchSend(frame), nil
			}
		}
		sent <- err
	}()
	for confirmed := 0; confirmed < window; {
		select {
		case err := <-sent:
			if err != nil {
				return err
			}
		case statuses, open := <-confirms:
			if !open {
				return errors.New("the connection closed")
			}
			for _, status := range statuses {
				if !status.IsConfirmed() {
					return fmt.Errorf("message %d was not confirmed: %v", status.GetPublishingId(), status.GetError())
				}
				confirmed++
			}
		}
	}
	return nil
}

// join adds a member, which the client reconnects by itself. Like an application that stores offsets
// with its results, it starts after the last processed message, and discards what arrives after its turn.
func (l *ledger) join(address, member string) {
	env, err := dial(address)
	must(l.t, err)
	changeTurn := func(name string, active bool) stream.OffsetSpecification {
		return stream.OffsetSpecification{}.Offset(l.update(name, func(p *partition) {
			if active {
				p.active = member
				p.activations++
			} else if p.active == member {
				p.active = ""
			}
		}).processed)
	}
	process := func(c stream.ConsumerContext, m *amqp.Message) {
		name, offset := c.Consumer.GetStreamName(), c.Consumer.GetOffset()
		l.update(name, func(p *partition) {
			if p.active != member {
				p.late++
				return
			}
			l.check(name, &p.processed, offset, m)
		})
		_ = c.Consumer.StoreCustomOffset(offset) // fails if the connection has closed
	}
	consumer, err := ha.NewReliableSuperStreamConsumerWithBackOffConfiguration(env, superStream, process,
		stream.NewSuperStreamConsumerOptions().SetConsumerName(groupName).SetSingleActiveConsumer(stream.NewSingleActiveConsumer(changeTurn)),
		&ha.BackOffConfiguration{MinInterval: 1, MaxInterval: 1})
	must(l.t, err)
	l.t.Cleanup(func() { _ = consumer.Close(); _ = env.Close() })
}

// check counts a message, which must be the next one. The caller holds the lock.
func (l *ledger) check(name string, count *int64, offset int64, m *amqp.Message) {
	if l.violation == nil && (offset != *count || string(m.GetData()) != fmt.Sprint(*count)) {
		l.violation = fmt.Errorf("%s: got message %s at offset %d, want message %d", name, m.GetData(), offset, *count)
	}
	*count++
}

// await waits until a counter reaches a value, and ends the test at a violation.
func (l *ledger) await(what string, count *int64, want int64) {
	l.t.Helper()
	var violation error
	err := waiting.Try(func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if violation = l.violation; violation == nil && *count < want {
			return fmt.Errorf("%s: got %d messages, want %d", what, *count, want)
		}
		return nil
	})
	must(l.t, errors.Join(violation, err))
}

// awaitProgress waits until the group has processed messages that are yet to be published.
func (l *ledger) awaitProgress(event string) {
	l.t.Helper()
	begin := time.Now()
	for name, p := range l.partitions {
		l.await(name+" after "+event, &p.processed, l.read(name).confirmed+10*window)
	}
	l.t.Logf("all partitions advanced within %v of %s", time.Since(begin).Round(time.Millisecond), event)
}

// checkEnd compares the confirms with the group's progress, its stored offsets, and a new replay.
func (l *ledger) checkEnd(address string) {
	env, err := dial(address)
	must(l.t, err)
	defer env.Close()
	for name, p := range l.partitions {
		total, replayed := l.read(name).confirmed, int64(0)
		_, err := env.NewConsumer(name, func(c stream.ConsumerContext, m *amqp.Message) {
			l.update(name, func(*partition) { l.check(name, &replayed, c.Consumer.GetOffset(), m) })
		}, stream.NewConsumerOptions().SetOffset(stream.OffsetSpecification{}.First()))
		must(l.t, err)
		l.await("the replay of "+name, &replayed, total)
		l.await("the group on "+name, &p.processed, total)
		waiting.Eventually(l.t, func() error {
			if stored, err := env.QueryOffset(groupName, name); err != nil || stored != total-1 {
				return fmt.Errorf("%s: the group's offset is %d (%v), want %d", name, stored, err, total-1)
			}
			return nil
		})
		stats, err := env.StreamStats(name)
		must(l.t, err)
		if last, err := stats.CommittedChunkId(); err != nil || last != total-1 {
			l.t.Errorf("%s: the last offset is %d (%v), want %d", name, last, err, total-1)
		}
		l.t.Logf("%s: %+v", name, l.read(name))
	}
}
