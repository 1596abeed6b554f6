//go:build processes

package failover

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// calls is request and reply between Go clients: callers that share one connection, and two workers.
type calls struct {
	c       *cluster
	replies atomic.Int64
	runs    sync.Map // the bodies of the requests that a worker has started

	stopCallers, stopWorkers context.CancelFunc
	callers, workers         sync.WaitGroup
}

func (c *cluster) startCalls(callers int) *calls {
	k := &calls{c: c}
	c.Declare("calls")
	keepsAll := client.WithLossHandler(func(loss client.Loss) { c.t.Errorf("a client lost %+v", loss) })
	var working, calling context.Context
	working, k.stopWorkers = context.WithCancel(c.t.Context())
	calling, k.stopCallers = context.WithCancel(c.t.Context())
	c.t.Cleanup(k.stop)
	// The patient heartbeat keeps a busy machine from breaking a connection under a healthy leader.
	options := []client.Option{keepsAll, client.WithHeartbeat(30 * time.Second)}
	for range 2 {
		ch := c.Channel(options...)
		k.workers.Go(func() {
			if err := ch.Handle(working, "calls", client.HandleOptions{Concurrency: callers}, k.answer); err != nil {
				c.t.Errorf("a worker failed: %v", err)
			}
		})
	}
	ch := c.Channel(options...)
	for caller := range callers {
		k.callers.Go(func() {
			for n := 0; calling.Err() == nil && k.call(ch, fmt.Sprint(caller, "-", n)); n++ {
				k.replies.Add(1)
			}
		})
	}
	return k
}

func (k *calls) answer(ctx context.Context, d *client.Delivery) error {
	if _, repeated := k.runs.LoadOrStore(string(d.Body), nil); repeated {
		k.c.t.Errorf("job %s ran twice", d.Body)
	}
	<-time.After(50 * time.Millisecond) // so that jobs are running when the leader changes
	return d.Reply(ctx, client.Message{Body: d.Body})
}

func (k *calls) call(ch *client.Channel, body string) bool {
	ctx, cancel := context.WithTimeout(k.c.t.Context(), minTimeout)
	defer cancel()
	reply, err := ch.Request(ctx, "", "calls", client.Message{Body: []byte(body)})
	if err != nil || string(reply.Body) != body {
		k.c.t.Errorf("call %s got reply %+v and error %v", body, reply, err)
		return false
	}
	return true
}

func (k *calls) awaitReplies(more int64) {
	k.c.t.Helper()
	want := k.replies.Load() + more
	await(k.c.t, minTimeout, "replies", func() error {
		if got := k.replies.Load(); got < want {
			return fmt.Errorf("got %d of %d", got, want)
		}
		return nil
	})
}

func (k *calls) stop() {
	k.stopCallers()
	k.callers.Wait()
	k.stopWorkers()
	k.workers.Wait()
}

func TestRollingRestartLosesNoCallAndRepeatsNoJob(t *testing.T) {
	c := startCluster(t, 3)
	k := c.startCalls(16)
	for restarted := map[*node]bool{}; len(restarted) < len(c.nodes); {
		k.awaitReplies(100)
		n := c.Leader()
		for _, other := range c.nodes { // the leader if possible, so that every restart changes it
			if restarted[n] {
				n = other
			}
		}
		n.Stop()
		k.awaitReplies(100)
		c.Start(n)
		c.Ready()
		restarted[n] = true
	}
	k.awaitReplies(100)
	k.stop()
	t.Logf("%d calls were answered", k.replies.Load())
}
