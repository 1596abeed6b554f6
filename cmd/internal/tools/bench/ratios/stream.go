package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

// measureStream publishes to a new stream and replays it from disk, with all clients on its leader.
func measureStream(ctx context.Context, s settings, t *table) error {
	count := cmp.Or(s.messages, 200_000)
	return onRunningClusters(ctx, s, func(c cluster) error {
		for _, size := range s.sizesOr(16, 1024) {
			// RabbitMQ deletes a stream in the background, so a name is not used twice.
			st, err := c.newStream(ctx, fmt.Sprint("stream-", time.Now().UnixNano()), nil)
			if err != nil {
				return err
			}
			figures, err := c.timed(count, func() error { return st.publish(ctx, count, size) })
			if err != nil {
				return err
			}
			t.add(fmt.Sprintf("publish %d B", size), c.name, figures...)
			if err := cmp.Or(c.awaitSnapshot(ctx), c.evict()); err != nil {
				return err
			}
			if figures, err = c.timed(count, func() error { return st.replay(ctx, count) }); err != nil {
				return err
			}
			t.add(fmt.Sprintf("replay %d B", size), c.name, figures...)
			if err := st.delete(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

// sizesOr returns the sizes that the flags select, or else the given ones.
func (s settings) sizesOr(defaults ...int) []int {
	if s.sizes == nil {
		return defaults
	}
	return s.sizes
}

// newStream declares a stream through the leader.
func (c cluster) newStream(ctx context.Context, name string, arguments amqp091.Table) (stream, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return stream{}, err
	}
	st := stream{c.AMQP[leader], name}
	return st, st.declare(ctx, arguments)
}

// newFilledStream is newStream followed by publish.
func (c cluster) newFilledStream(ctx context.Context, name string, count, size int) (stream, error) {
	st, err := c.newStream(ctx, name, nil)
	if err != nil {
		return st, err
	}
	return st, st.publish(ctx, count, size)
}

// timed returns the rate of work on a number of messages, and the nodes' CPU time for each.
func (c cluster) timed(messages int, work func() error) ([]figure, error) {
	before, errBefore := usage.Of(c.Processes())
	begin := time.Now()
	err := work()
	took := time.Since(begin)
	after, errAfter := usage.Of(c.Processes())
	return []figure{
		{"messages/s", float64(messages) / took.Seconds()},
		{"CPU µs/message", float64((after.CPU - before.CPU).Microseconds()) / float64(messages)},
	}, errors.Join(err, errBefore, errAfter)
}

// awaitSnapshot makes Warren's nodes drop the streams' bodies from memory. It publishes unroutable
// messages until each node has a snapshot of everything that was published before.
func (c cluster) awaitSnapshot(ctx context.Context) error {
	const paddingCount, paddingSize = 256, 64 << 10
	if len(c.HTTP) == 0 {
		return nil
	}
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	applied, err := c.Metric(ctx, leader, "warren_raft_applied_index")
	for node := 0; node < len(c.HTTP) && err == nil; {
		var covered float64
		if covered, err = c.Metric(ctx, node, "warren_snapshot_index"); covered >= applied {
			node++
		} else if err == nil {
			err = stream{c.AMQP[leader], "missing"}.publish(ctx, paddingCount, paddingSize)
		}
	}
	return err
}

// evict removes the nodes' files from the page cache, so that the following reads come from disk.
func (c cluster) evict() (err error) {
	for node := range c.AMQP {
		err = errors.Join(err, usage.Evict(c.Dir(node)))
	}
	return err
}

// peakMiB returns the largest RSS of any node since its start or the last call.
func (c cluster) peakMiB() (float64, error) {
	var largest int64
	for _, pid := range c.Processes() {
		peak, err := usage.Peak(pid)
		if err = errors.Join(err, usage.ResetPeak(pid)); err != nil {
			return 0, err
		}
		largest = max(largest, peak)
	}
	return mebibytes(largest), nil
}

func mebibytes(bytes int64) float64 { return float64(bytes) / (1 << 20) }

// bytesRead returns what the nodes have read from files and sockets since they started.
func (c cluster) bytesRead() (sum int64, err error) {
	for _, pid := range c.Processes() {
		page, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
		if err != nil {
			return 0, err
		}
		var n int64
		if _, err := fmt.Sscanf(string(page), "rchar: %d", &n); err != nil {
			return 0, fmt.Errorf("read the I/O counters of process %d: %w", pid, err)
		}
		sum += n
	}
	return sum, nil
}
