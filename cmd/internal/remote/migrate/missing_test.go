package migrate

import (
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

func wantMissing(t *testing.T, r *Result, missing int64, reason string) {
	t.Helper()
	if r.Complete || r.Missing != missing || len(r.Queues) != 1 || !strings.Contains(r.Queues[0].MissingReason, reason) {
		t.Errorf("want %d messages missing because of %q, got %+v", missing, reason, r)
	}
}

// migrateAndDelete deletes a source queue once the run has counted it.
func migrateAndDelete(t *testing.T, from *node, o Options, queue string) *Result {
	deleted := false
	result, err := prepare(t, o).Run(t.Context(), &recorder{onProgress: func(Progress) {
		if !deleted {
			must(t, from.api.Do(t.Context(), http.MethodDelete, adminapi.Path("queues", "/", queue), nil, nil))
			deleted = true
		}
	}})
	must(t, err)
	return result
}

// The messages of the queue first keep the run going.
func TestMessagesThatVanishBeforeTheirShovelStartsAreMissing(t *testing.T) {
	for name, c := range map[string]struct {
		arguments amqp.Table
		reason    string
	}{
		"queue":  {amqp.Table{"x-expires": 300_000}, "left the source without arriving"},
		"stream": {streamType, "the stream was deleted"},
	} {
		t.Run(name, func(t *testing.T) {
			from, _, o := startStreamPair(t)
			from.fill("first", 1, nil)
			from.fill("second", 3, c.arguments)
			o.Parallel = 1
			result := migrateAndDelete(t, from, o, "second")
			result.Queues = result.Queues[1:]
			wantMissing(t, result, 3, c.reason)
		})
	}
}

func TestLaterRunStillMissesWhatAStreamHasNotRetained(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 100, streamType)
	wantCopied(t, o, 100)
	to.put(`{"pattern": "log", "apply-to": "streams", "definition": {"max-length-bytes": 2000}}`, "policies", "/", "small")
	await(t, "Warren's retention", func() bool { return to.messages("log") < 100 })
	_, result := migrate(t, o)
	wantMissing(t, result, int64(100-to.messages("log")), "has not retained them")
}

func TestDeadLettersThatWaitAtTheSourceAreLeft(t *testing.T) {
	from, _, o := startStreamPair(t)
	from.fill("jobs", 1, amqp.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "absent",
		"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})
	d, _, err := from.channel("/").Get("jobs", false)
	must(t, err)
	must(t, d.Reject(false))
	await(t, "the dead letter", func() bool { return string(from.get("queues", "/", "jobs")["messages_dlx"]) == "1" })
	_, result := migrate(t, o)
	wantLeft(t, result, "jobs", 1, "dead-letter")
	if result.Complete {
		t.Error("the migration counts as complete")
	}
}

func TestConsumersOfAQueueWithoutStatisticsMayHoldMessages(t *testing.T) {
	for consumers, wantReason := range []bool{false, true} {
		k := &task{from: &queue{}, listed: true, depth: depth{consumers: consumers}}
		if got := k.result(true).Reason; (got != "") != wantReason {
			t.Errorf("with %d consumers, the reason is %q", consumers, got)
		}
	}
}
