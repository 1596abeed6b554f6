package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

const (
	retainedBytes = 64 << 20
	retainedAge   = 20 * time.Second
)

// measureRetention publishes to a stream with a limit, and records a Warren node's disk usage at
// the end and after an idle period. Each limit has a new cluster.
func measureRetention(ctx context.Context, s settings, t *table) error {
	if s.rabbitMQ {
		return errors.New("stream-retention does not support -rabbitmq")
	}
	count, size := cmp.Or(s.messages, 500_000), s.sizesOr(1024)[0]
	s.serveFlags = smallMemory
	limits := []struct {
		name      string
		arguments amqp091.Table
		idle      time.Duration
	}{
		{fmt.Sprintf("at most %d MiB", retainedBytes>>20), amqp091.Table{"x-max-length-bytes": retainedBytes}, s.duration},
		{fmt.Sprint("at most ", retainedAge), amqp091.Table{"x-max-age": retainedAge.String()}, retainedAge + s.duration},
	}
	for range s.rounds {
		for _, limit := range limits {
			err := onEachCluster(ctx, s, func(c cluster) error {
				st, err := c.newStream(ctx, "retained", limit.arguments)
				if err != nil {
					return err
				}
				if err := cmp.Or(st.publish(ctx, count, size), c.recordDisk(t, limit.name+", published")); err != nil {
					return err
				}
				select {
				case <-time.After(limit.idle):
					return c.recordDisk(t, limit.name+", idle")
				case <-ctx.Done():
					return ctx.Err()
				}
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// recordDisk records the largest disk usage of any node, apart from its Raft log and in total.
func (c cluster) recordDisk(t *table, scenario string) error {
	var messages, total int64
	for node := range c.AMQP {
		data := filepath.Join(c.Dir(node), "data")
		all, errAll := usage.Disk(data)
		log, errLog := usage.Disk(filepath.Join(data, "log"))
		if err := errors.Join(errAll, errLog); err != nil {
			return err
		}
		messages, total = max(messages, all-log), max(total, all)
	}
	t.add(scenario, c.name, figure{"without the log, MiB", mebibytes(messages)}, figure{"total, MiB", mebibytes(total)})
	return nil
}
