package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

const (
	retainedSnapshots = 2  // by each node
	dialers           = 64 // AMQP connections that are opened at once
)

// footprint is what a cluster occupies, in bytes.
type footprint struct {
	leader, follower int64 // live heap and goroutine stacks
	disk             int64 // of one node, without the Raft log
	resident         int64 // of the leader
}

// cost is the growth that a number of objects caused.
type cost struct {
	object        string
	count         int
	before, after footprint
}

// measureSizing adds one kind of object after another to a cluster. The costs before a failure are
// returned with it.
func measureSizing(ctx context.Context, s settings, n int) (costs []cost, err error) {
	c, err := fixture{flags: settings.snapshotFlags}.start(ctx, s, n)
	if err != nil {
		return nil, err
	}
	defer c.stop()
	connections := make([]*amqp091.Connection, n/10)
	defer func() {
		for _, conn := range connections {
			if conn != nil {
				_ = conn.CloseDeadline(time.Now())
			}
		}
	}()
	leader := c.leader
	var before footprint
	for _, kind := range []struct {
		object string
		count  int
		add    step
	}{
		{"", 0, c.createExchanges},
		{"queued 256-byte message", n, c.queueMessages},
		{"empty queue", n, c.declareQueues},
		{"binding, half topic and half headers", n, func(ctx context.Context) error { return c.bindQueues(ctx, n/2) }},
		{"AMQP connection to the follower, with a channel", len(connections), func(context.Context) error {
			return bench.InParallel(len(connections), dialers, func(i int) (err error) {
				connections[i], _, err = c.openAMQP(c.follower())
				return err
			})
		}},
		{"consumer, the first of its queue", c.consumerCount(), func(ctx context.Context) error {
			_, err := c.consume(ctx, (*client.Consumer).Err)
			return err
		}},
		{"100-byte message, the first of its queue", n - c.consumerCount(), func(ctx context.Context) error {
			return c.fillQueues(ctx, c.consumerCount(), n)
		}},
	} {
		after, err := c.footprintAfter(ctx, kind.add)
		if err == nil && c.leader != leader {
			err = errors.New("the leader changed")
		}
		if err != nil {
			return costs, err
		}
		if kind.count > 0 {
			costs = append(costs, cost{kind.object, kind.count, before, after})
		}
		before = after
	}
	return costs, nil
}

func (c *cluster) queueMessages(ctx context.Context) error {
	body := make([]byte, 256)
	routed, err := c.publish(ctx, "", c.n, func(int) publication { return publication{unboundQueue, client.Message{Body: body}} })
	return errors.Join(err, expect("messages routed", routed, c.n))
}

// footprintAfter runs add, and measures the cluster once all its snapshots include the change. At
// the default size, a snapshot also forces the garbage collection that updates the live heap.
func (c *cluster) footprintAfter(ctx context.Context, add step) (f footprint, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if err := inOrder(ctx, add, c.calibrate); err != nil {
		return f, err
	}
	for range retainedSnapshots {
		if _, err := c.snapshot(ctx); err != nil {
			return f, err
		}
	}
	memory := []string{"warren_memory_used_bytes", "go_memstats_stack_inuse_bytes"}
	leader, errLeader := c.metric(ctx, c.leader, memory...)
	follower, errFollower := c.metric(ctx, c.follower(), memory...)
	stored, errStored := c.storage(ctx, c.leader)
	u, errUsage := usage.Of(c.pids()[c.leader : c.leader+1])
	return footprint{int64(leader), int64(follower), stored.bytes, u.Resident},
		errors.Join(errLeader, errFollower, errStored, errUsage, c.findLeader(ctx))
}

func printSizing(out io.Writer, costs []cost) error {
	if len(costs) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BYTES PER\tCOUNT\tLEADER MEMORY\tFOLLOWER MEMORY\tDISK\tLEADER RSS SO FAR, MIB")
	for _, c := range costs {
		each := func(before, after int64) int64 { return (after - before) / int64(c.count) }
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%s\n", c.object, c.count, each(c.before.leader, c.after.leader),
			each(c.before.follower, c.after.follower), each(c.before.disk, c.after.disk), mebibytes(c.after.resident))
	}
	fmt.Fprintln(w, "\nMemory is live heap and stacks. Disk is that of one node after two snapshots, without the log.")
	return w.Flush()
}
