package chaos

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/chaos/closes"
	"github.com/warrenmq/warren/cmd/internal/tools/driver"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// faultyConn is a queue that mishandles its fifth message.
type faultyConn struct {
	defect string
	queue  chan driver.Delivery
	latest driver.Delivery
}

func (c *faultyConn) has(defect, id string) bool { return c.defect == defect && id == "c.5" }

func (c *faultyConn) Send(_ context.Context, id string, body []byte) (driver.Receipt, error) {
	if !c.has("loss", id) {
		c.queue <- driver.Delivery{ID: id, Body: body}
	}
	return func(context.Context) error { return nil }, nil
}

func (c *faultyConn) Receive(ctx context.Context) (driver.Delivery, error) {
	queue := c.queue
	if c.has("stall", c.latest.ID) {
		queue = nil
	} else if c.has("detach", c.latest.ID) && len(queue) == 0 {
		return driver.Delivery{}, &driver.ClosedError{Code: amqp091.ConnectionForced, Text: "detached"}
	}
	select {
	case c.latest = <-queue:
		return c.latest, nil
	case <-ctx.Done():
		return driver.Delivery{}, ctx.Err()
	}
}

func (c *faultyConn) Settle(_ context.Context, requeue bool) error {
	if requeue || c.has("repeat", c.latest.ID) && !c.latest.Redelivered {
		c.latest.Redelivered = true
		c.queue <- c.latest
	}
	return nil
}

func (*faultyConn) Close() {}

func TestDrivenClientReportsDefects(t *testing.T) {
	for _, test := range []struct {
		defect string
		down   int // the client uses node 0
		want   string
	}{
		{"none", 1, ""},
		{"loss", 1, "LOST: message c.5 was confirmed"},
		{"detach", 1, `justifies that: "320 detached"`},
		{"detach", 0, ""},
		{"stall", 1, "has had no delivery"},
		{"repeat", 1, "which had acknowledged it"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &driver.Driver{Open: func(context.Context, net.Conn, driver.Options) (driver.Conn, error) {
				return &faultyConn{defect: test.defect, queue: make(chan driver.Delivery, 10_000)}, nil
			}}
			r := newRun(Options{Driver: d, Log: io.Discard})
			r.cluster, r.injector, r.survival = &cluster{nodes: []*node{{id: "n1"}}}, new(injector), new(Survival)
			r.cluster.faults.begin(test.down, closes.Down)
			c := &drivenClient{agent: r.newAgent("c", nil), driver: d, options: driver.Options{Prefetch: 1},
				dial: func(context.Context, string, int) (net.Conn, error) { socket, _ := net.Pipe(); return socket, nil }}
			ctx, stop := context.WithCancel(t.Context())
			defer time.AfterFunc(answerTimeout+time.Second+time.Millisecond, stop).Stop()
			c.connect(ctx, "c")
			r.judgeOthers(r.Driver.Name, c.connections)
			violations, _ := r.history.Finish(nil)
			if got := strings.Join(violations, "\n"); !strings.Contains(got, test.want) || test.want == "" && got != "" {
				t.Errorf("%s with node %d down: got violations %q, want %q", test.defect, test.down, got, test.want)
			}
		})
	}
}
