package shovel

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	maxGets         = 128 // basic.get requests in flight
	minPollInterval = 10 * time.Millisecond
	maxPollInterval = 500 * time.Millisecond
)

// poller is a source whose consumer is emulated with basic.get.
type poller struct {
	source
	inbox   *inbox
	unacked atomic.Int64
	acked   chan struct{} // capacity 1

	stop, abort context.CancelFunc // stop lets the gets in flight finish
	work        sync.WaitGroup
}

func newPoller(s source, in *inbox) *poller {
	return &poller{source: s, inbox: in, acked: make(chan struct{}, 1), abort: func() {}}
}

func (p *poller) consume(ctx context.Context, queue string, prefetch int, _ amqp091.Table) error {
	p.abort()
	var running context.Context
	ctx, p.abort = context.WithCancel(ctx)
	running, p.stop = context.WithCancel(ctx)
	p.work.Go(func() {
		if err := p.poll(ctx, running, queue, prefetch); err != nil {
			p.inbox.end(err)
		}
		p.inbox.pause()
	})
	return nil
}

func (p *poller) poll(ctx, running context.Context, queue string, prefetch int) error {
	left, interval := 0, minPollInterval
	for running.Err() == nil {
		credit := prefetch - int(p.unacked.Load())
		if credit <= 0 {
			select {
			case <-p.acked:
			case <-running.Done():
			}
			continue
		}
		if !p.inbox.awaitRoom() || running.Err() != nil {
			break
		}
		taken, ready, err := p.get(ctx, queue, max(min(credit, left, p.inbox.window()), 1))
		if err != nil {
			return err
		}
		p.unacked.Add(int64(taken))
		if left = ready; taken > 0 {
			interval = minPollInterval
		} else {
			_ = sleep(running, interval)
			interval = min(2*interval, maxPollInterval)
		}
	}
	return nil
}

func (p *poller) cancel(context.Context) error {
	p.stop()
	return nil
}

func (p *poller) ack(ctx context.Context, tags []uint64, dropped map[uint64]bool) error {
	err := p.source.ack(ctx, tags, dropped)
	p.unacked.Add(-int64(len(tags)))
	signal(p.acked)
	return err
}

func (p *poller) close(ctx context.Context) error {
	p.abort()
	defer p.work.Wait()
	if countsRequeues(p) { // RabbitMQ settles each get separately, and a close discards those that wait
		_ = sleep(ctx, settleDelay)
	}
	return p.source.close(ctx)
}
