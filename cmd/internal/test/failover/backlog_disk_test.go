//go:build processes

package failover

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// One unacknowledged message does not keep the other messages of its queue on disk, and a backlog's
// disk space is reclaimed soon after it is drained.
func TestBacklogDisk(t *testing.T) {
	// The allowed overhead has three parts. The first is 16 snapshot intervals, for the log back to
	// the older of two snapshots, its spare segments, and the messages that snapshots caught in the
	// queue. The second is the data written during those two snapshots. The third is the disk
	// reserve, a quarter of --min-disk-free.
	const size, intervals, duringSnapshots, reserve = 32 << 10, 16, 96 << 20, 50 << 20
	every, megabytes, args := int64(8<<20), scaled(400, 600), []string{"--snapshot-log-bytes", "8MiB", "--segment-size", "8MiB"}
	if *long {
		every, megabytes, args = 64<<20, 20_000, nil
	}
	maxOverhead := intervals*every + duringSnapshots + reserve
	messages := messagesOr(megabytes << 20 / size)
	c := startCluster(t, 1, args...)
	n := c.nodes[0]
	ctx, stop := n.processContext()
	defer stop()
	c.Declare("passing")

	ch := c.Channel()
	_, err := ch.Publish(ctx, "", "passing", client.Message{Body: make([]byte, size)})
	c.check(err)
	c.check(ch.Qos(ctx, 1, false))
	holder, err := ch.Consume(ctx, "passing", client.ConsumeOptions{})
	c.check(err)
	holding, release := context.WithCancel(ctx)
	defer release()
	for d, err := range holder.All(holding) { // the message is never acknowledged
		c.check(err)
		if len(d.Body) != size {
			t.Fatalf("got a body of %d bytes", len(d.Body))
		}
		break
	}
	overhead := n.sampleDiskOverhead()
	consumers := c.startDrain(ctx, "passing", messages, 2)
	began := time.Now()
	c.publishBacklog(ctx, "passing", messages, size, 1)
	consumers.Wait()
	took := time.Since(began)
	peak := overhead.Peak()
	t.Logf("%d MiB passed in %v with one %d KiB message unacknowledged: peak disk usage beyond "+
		"twice the live data %d MiB, limit %d MiB, final usage %d MiB",
		messages*size>>20, took.Round(time.Second), size>>10, peak>>20, maxOverhead>>20, n.diskBytes()>>20)
	if peak > maxOverhead {
		t.Errorf("disk usage exceeded twice the live data by %d MiB", peak>>20)
	}

	backlog := max(messages/4, int(24*every/size)) // number of messages to consume while nothing is published
	c.publishBacklog(ctx, "passing", backlog, size, 1)
	full := n.diskBytes()
	c.startDrain(ctx, "passing", backlog, 2).Wait()
	began = time.Now()
	await(t, time.Minute, "the drained backlog's disk space to be reclaimed", func() error {
		if now := n.diskBytes(); now > maxOverhead {
			return fmt.Errorf("%d MiB are still in use", now>>20)
		}
		return nil
	})
	t.Logf("a backlog of %d MiB used %d MiB of disk; %v after draining, usage was %d MiB", backlog*size>>20, full>>20,
		time.Since(began).Round(time.Second), n.diskBytes()>>20)
}

// sampleDiskOverhead samples the node's disk usage minus twice the size of its queued messages. It
// uses the largest size of the last two seconds, because publishers run ahead of consumers and
// files are deleted with a delay.
func (n *node) sampleDiskOverhead() *sampler {
	var held [20]int64
	at := 0
	return sample(n.t, 100*time.Millisecond, func() (int64, error) {
		live, err := n.metric("warren_queue_message_bytes")
		if err != nil {
			return 0, err
		}
		held[at%len(held)] = int64(live)
		at++
		return n.diskBytes() - 2*slices.Max(held[:]), nil
	})
}

// sampler polls a value and tracks its maximum.
type sampler struct {
	stop chan struct{}
	wg   sync.WaitGroup

	mu   sync.Mutex
	peak int64 // guarded by mu
}

func sample(t *testing.T, every time.Duration, read func() (int64, error)) *sampler {
	s := &sampler{stop: make(chan struct{})}
	s.wg.Go(func() {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			select {
			case <-s.stop:
				return
			case <-tick.C:
			}
			if v, err := read(); err == nil {
				s.mu.Lock()
				s.peak = max(s.peak, v)
				s.mu.Unlock()
			}
		}
	})
	t.Cleanup(func() { close(s.stop); s.wg.Wait() })
	return s
}

// Peak returns the largest value sampled since the previous call.
func (s *sampler) Peak() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	peak := s.peak
	s.peak = 0
	return peak
}
