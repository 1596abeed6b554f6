package bench

import (
	"context"
	"fmt"
	"strings"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// The sizes of the events that do not depend on Day.BacklogBytes. With much less, a broker would
// postpone or skip the work.
const (
	streamLimit   = 64 << 20
	streamSegment = 8 << 20 // RabbitMQ removes only whole segments, of 500 MB by default
	streamBytes   = 6 * streamLimit
	streamRate    = 32 << 20 // bytes per second

	compactedBytes = 640 << 20
	survivorEvery  = 10 // one of this many messages outlives the compaction

	backupBytes = 256 << 20

	// While the follower is away, one backlog passes and another stays. A Warren node keeps the log
	// for an absent follower until it is larger than the snapshot.
	passingBytes = 384 << 20
	stayingBytes = 256 << 20
)

// catchUpTimeout bounds the return of the follower.
const catchUpTimeout = 5 * time.Minute

var dayParts = []struct {
	name string
	run  func(*dayRun, context.Context) error
}{
	{"day-backlog", (*dayRun).growAndConsume},
	{"day-purge", (*dayRun).purge},
	{"day-retention", (*dayRun).runRetention},
	{"day-compaction", (*dayRun).compact},
	{"day-backup", (*dayRun).backUp},
	{"day-follower", (*dayRun).stopAndReturnFollower},
	{"day-neighbours", (*dayRun).runNeighbours},
}

func (d *dayRun) growAndConsume(ctx context.Context) error {
	b := d.newBacklog("consumed", d.o.Day.BacklogBytes)
	if err := d.measure(ctx, "grow", func(*Phase) error { return b.publish(ctx) }); err != nil {
		return err
	}
	return d.measure(ctx, "consume", func(p *Phase) error {
		_, err := d.awaitFreed(ctx, p, b.bytes(), b.consume)
		return err
	})
}

func (d *dayRun) purge(ctx context.Context) error {
	b := d.newBacklog("purged", d.o.Day.BacklogBytes)
	if err := d.prepare(ctx, b, longQuiet); err != nil {
		return err
	}
	return d.measure(ctx, "purge", func(p *Phase) error {
		freed, err := d.awaitFreed(ctx, p, b.bytes(), b.purge)
		if freed.bytes > 0 { // a broker may begin long after the purge
			p.from, p.to = freed.from, freed.to
		}
		return err
	})
}

func (d *dayRun) runRetention(ctx context.Context) error {
	b := d.newBacklog("stream", streamBytes)
	b.o.Rate = streamRate / bulkSize
	err := b.control(ctx, func(l *link) error {
		_, err := l.ch.QueueDeclare(b.queue, true, false, false, false, amqp091.Table{
			amqp091.QueueTypeArg:                 amqp091.QueueTypeStream,
			amqp091.StreamMaxLenBytesArg:         streamLimit,
			amqp091.StreamMaxSegmentSizeBytesArg: streamSegment,
		})
		return err
	})
	if err == nil {
		err = d.measure(ctx, "retention", func(*Phase) error { return b.publish(ctx) })
	}
	if err != nil {
		return err
	}
	return b.delete(ctx)
}

func (d *dayRun) compact(ctx context.Context) error {
	b := d.newBacklog("compacted", compactedBytes)
	if err := d.prepare(ctx, b, shortQuiet); err != nil {
		return err
	}
	err := d.measure(ctx, "compaction", func(p *Phase) error {
		_, err := d.awaitFreed(ctx, p, b.bytes()-b.bytes()/survivorEvery, b.thinOut)
		return err
	})
	if err != nil {
		return err
	}
	return b.delete(ctx)
}

func (d *dayRun) backUp(ctx context.Context) error {
	if !d.cluster.IsWarren() {
		return nil
	}
	b := d.newBacklog("copied", backupBytes)
	if err := d.prepare(ctx, b, shortQuiet); err != nil {
		return err
	}
	if err := d.measure(ctx, "backup", func(*Phase) error { return d.cluster.Backup(ctx, d.follower) }); err != nil {
		return err
	}
	return b.delete(ctx)
}

func (d *dayRun) stopAndReturnFollower(ctx context.Context) error {
	passing, staying := d.newBacklog("missed", passingBytes), d.newBacklog("missed", stayingBytes)
	if err := passing.declare(ctx); err != nil { // while all nodes can take a replica
		return err
	}
	err := d.measure(ctx, "follower-away", func(*Phase) error {
		d.cluster.StopNode(d.absentee)
		if err := passing.publish(ctx); err != nil {
			return err
		}
		if err := passing.consume(ctx); err != nil {
			return err
		}
		return staying.publish(ctx)
	})
	if err == nil {
		err = d.settle(ctx, shortQuiet)
	}
	if err != nil {
		return err
	}
	return d.measure(ctx, "follower-returns", func(*Phase) error {
		ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
		defer cancel()
		return d.cluster.CatchUp(ctx, d.absentee, staying.queue)
	})
}

func (d *dayRun) runNeighbours(ctx context.Context) error {
	for _, w := range Mixed {
		if w.Neighbour == nil {
			continue
		}
		if err := d.runNeighbour(ctx, "beside-"+strings.TrimPrefix(w.Name, "light-"), w.Neighbour); err != nil {
			return err
		}
	}
	return nil
}

// runNeighbour declares the queue on the leader, and connects the neighbour to a follower. Asking
// RabbitMQ for the queue's leader would put seconds between two neighbours.
func (d *dayRun) runNeighbour(ctx context.Context, name string, n *Neighbour) error {
	r := newRun(Options{Load: Load{Neighbour: n}, Duration: d.o.Duration, Timeout: d.o.Timeout, Protocol: d.clientsOf(d.follower)})
	declaring, cancel := context.WithTimeout(ctx, d.o.Timeout)
	defer cancel()
	if err := d.clientsOf(d.leader).Declare(declaring, Topology{Queues: []string{r.neighbourQueue()}}); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	beside, stop, err := r.startNeighbour(ctx)
	defer stop()
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return d.measure(ctx, name, func(p *Phase) (err error) {
		if err := sleep(ctx, d.o.Duration); err != nil {
			return err
		}
		p.to = d.now()
		p.NeighbourPerSecond, err = beside.rate(ctx)
		return err
	})
}

// prepare publishes a backlog outside any phase, and lets the nodes settle.
func (d *dayRun) prepare(ctx context.Context, b *backlog, quiet time.Duration) error {
	d.log(fmt.Sprintf("filling %s with %d MB", b.queue, b.bytes()/1e6))
	if err := b.publish(ctx); err != nil {
		return fmt.Errorf("fill %s: %w", b.queue, err)
	}
	return d.settle(ctx, quiet)
}
