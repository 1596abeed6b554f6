package amqp_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestDirectRepliesWaitForARequesterThatReadsLate(t *testing.T) {
	const requests = 100
	body := func(i int) string { return fmt.Sprintf("%8d", i) + strings.Repeat(".", 300_000) }
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) {
		requester, responder, native := e.channel(), e.channel(), e.nativeChannel(t)
		q := responder.Queue("requests")
		responder.Confirm()
		consumeReplies(requester)
		for range requests {
			requester.PutWith("", q, "request", amqp091.Properties{ReplyTo: replies})
		}
		responder.ExpectDepth(q, requests)
		for i := 0; i < requests; i += 2 { // alternate between the two protocols
			if refused := put(responder, uint64(i/2), "", replyTo(responder.MustGet(q)), body(i)); len(refused) > 0 {
				t.Fatalf("reply %d was nacked", i)
			}
			_, err := native.Publish(t.Context(), "", replyTo(responder.MustGet(q)), client.Message{Body: []byte(body(i + 1))})
			noError(t, err)
		}
		// Each responder's replies arrive in order. Those of the two may wait on different nodes.
		next := [2]int{0, 1}
		for range requests {
			got := requester.Deliver().Text()
			from := slices.IndexFunc(next[:], func(i int) bool { return i < requests && got == body(i) })
			if from < 0 {
				t.Fatalf("got reply %.8s, want one of %v", got, next)
			}
			next[from] += 2
		}
	})
}
