package broker

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

const testReplyBytes = 1 << 20

// slowRequester consumes direct replies and reads them only when the test does.
type slowRequester struct {
	*slowClient
	replies   *Channel
	responder *testClient
	body      []byte // reused, as the front ends reuse their buffers
}

func (a *testNode) slowRequester() *slowRequester {
	r := &slowRequester{slowClient: a.connectSlow(), responder: a.connect(), body: make([]byte, testReplyBytes)}
	r.replies = r.channel(1)
	_, err := r.replies.ConsumeReplies("r", func(string) {})
	check(a.t, err)
	return r
}

// respond sends n numbered replies and returns how many were confirmed.
func (r *slowRequester) respond(n int) (confirmed int) {
	for i := range n {
		r.body[0] = byte(i)
		reply := []Publication{{RoutingKey: r.replies.ReplyAddress(), Body: r.body}}
		check(r.t, r.responder.session.Publish(testContext(r.t), reply, CompleterFunc(func(result fsm.Result) {
			if result.Code == fsm.OK {
				confirmed++
			}
		})))
	}
	return confirmed
}

func (r *slowRequester) read(n int, pause time.Duration) {
	body := make([]byte, testReplyBytes)
	for i := range n {
		time.Sleep(pause)
		if _, err := io.ReadFull(r.reads, body); err != nil || body[0] != byte(i) {
			r.t.Errorf("got reply %d, want %d: %v", body[0], i, err)
			return
		}
	}
}

func TestSlowRequesterThrottlesItsResponder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const replies, budget = 20, 10 * testReplyBytes
		a := startNode(t, Config{ReplyMemory: budget})
		r := a.slowRequester()
		confirmed := make(chan int, 1)
		go func() { confirmed <- r.respond(replies) }()
		synctest.Wait()
		if waiting := a.broker.replyBacklog.Used(); len(confirmed) > 0 || waiting > budget {
			t.Errorf("the responder was not throttled: %d bytes are waiting", waiting)
		}
		r.read(replies, connio.ReplyStallTimeout/2)
		if n := <-confirmed; n != replies {
			t.Errorf("%d of %d replies were confirmed", n, replies)
		}
	})
}

func TestStalledRequesterDelaysItsResponderOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fit, excess = connio.MaxReplyBacklog / testReplyBytes, 10
		var log bytes.Buffer
		a := startNode(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		r := a.slowRequester()
		began := time.Now()
		if n := r.respond(fit + excess); n != fit || time.Since(began) != connio.ReplyStallTimeout {
			t.Fatalf("%d replies were confirmed in %v", n, time.Since(began))
		}
		synctest.Wait()
		if n := a.broker.Stats().RepliesDropped; n != excess ||
			strings.Count(log.String(), "dropped direct replies") != 1 {
			t.Errorf("%d drops were counted, and the log has:\n%s", n, &log)
		}
		r.read(fit, 0)
		if n := r.respond(5); n != 5 {
			t.Errorf("%d replies were confirmed after the requester resumed", n)
		}
	})
}

func TestWaitingRepliesEndWithTheirConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		cancelled, closed := a.slowRequester(), a.slowRequester()
		cancelled.respond(5)
		check(t, cancelled.replies.Cancel(testContext(t), "r"))
		cancelled.read(5, 0)
		closed.respond(5) // the first reply reaches the output buffer, and four have to wait
		closed.replies.Close()
		if dropped, left := a.broker.Stats().RepliesDropped, a.broker.replyBacklog.Used(); dropped != 4 || left != 0 {
			t.Errorf("%d replies were dropped and %d bytes are left", dropped, left)
		}
	})
}

func TestStalledRequesterLeavesRoomForOtherRequesters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{MaxInFlight: 16 * testReplyBytes})
		a.slowRequester().respond(16)
		r, began := a.slowRequester(), time.Now()
		if n := r.respond(6); n != 6 || time.Since(began) > 0 {
			t.Fatalf("%d of 6 replies were confirmed in %v", n, time.Since(began))
		}
		r.read(6, 0)
	})
}
