package migrate

import (
	"context"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestRabbitMQPassesOverPoliciesWithUnsupportedKeys(t *testing.T) {
	list := policyList{}
	for _, p := range []policy{
		{Name: "b", Priority: 1, Definition: object{"queue-mode": []byte(`"lazy"`)}},
		{Name: "c", ApplyTo: "quorum_queues"},
		{Name: "d", ApplyTo: "exchanges", Priority: 9},
		{Name: "a", Priority: 1, ApplyTo: "queues", Definition: object{"delivery-limit": []byte("1")}},
	} {
		p.Pattern = `^(?!amq\.)`
		list.add(p)
	}
	for kind, want := range map[string]string{"classic": "b", "quorum": "a", "stream": ""} {
		q := &queue{queueID: queueID{Name: "q"}, Type: kind}
		if strict, lenient := list.match(q, true).Name, list.match(q, false).Name; strict != want || lenient != "a" {
			t.Errorf("a %s queue gets %q in RabbitMQ and %q otherwise", kind, strict, lenient)
		}
	}
}

func TestDifferencesThatDiscardMessagesAreNamed(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 100, streamType)
	from.fill("jobs", 1, nil)
	from.fill("same", 1, nil)
	from.fill("overflowing", 0, amqp.Table{"x-queue-type": "quorum", "x-overflow": "reject-publish-dlx"})
	from.put(`{"pattern": "^same", "definition": {"message-ttl": 86400000}}`, "operator-policies", "/", "day")
	to.fill("jobs", 0, nil)
	to.put(`{"pattern": "^log", "definition": {"max-length-bytes": 100}}`, "policies", "/", "small")
	to.put(`{"pattern": "^jobs", "definition": {"delivery-limit": 1}}`, "policies", "/", "once")
	plan, result := migrate(t, o)
	wantFinding(t, plan.Differences, "another policy", `"log" in vhost "/" (at the source: no policy; in Warren: policy "small")`)
	wantFinding(t, plan.Differences, "without a type follow", `queue "jobs"`)
	wantFinding(t, plan.Differences, "without a type follow", `policy "once"`)
	wantFinding(t, plan.Differences, "reject-publish-dlx", `"overflowing"`)
	wantLeft(t, result, "log", 100, "policy (small)")
	if all := strings.Join(lines(findings{list: plan.Differences}), "\n"); result.Complete || result.Moved != 2 ||
		strings.Contains(all, `"same" in vhost "/" (at`) {
		t.Errorf("got %+v and the differences\n%s", result, all)
	}
}

func TestWorkQueuePolicyHidesNoOtherPolicy(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("jobs", 1, nil)
	from.fill("same", 1, nil)
	from.put(`{"pattern": "", "priority": 1, "definition": {"max-unacked": 100}}`, "policies", "/", "work")
	from.put(`{"pattern": "^same", "definition": {"message-ttl": 86400000}}`, "policies", "/", "day")
	to.put(`{"pattern": "^jobs", "definition": {"max-length": 100}}`, "policies", "/", "small")
	plan, _ := migrate(t, o)
	wantFinding(t, plan.Differences, "another policy", `in Warren: policy "small"`)
	if all := strings.Join(lines(findings{list: plan.Differences}), "\n"); strings.Contains(all, `"same" in vhost "/" (at`) {
		t.Errorf("got the differences\n%s", all)
	}
}

func TestMessagesThatAStreamDoesNotRetainAreNotReportedAsMoved(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 100, streamType)
	limited := false
	result, err := prepare(t, o).Run(t.Context(), &recorder{onProgress: func(p Progress) {
		if p.Moved > 0 && !limited {
			limited = true
			to.put(`{"pattern": "^log", "definition": {"max-length-bytes": 100}}`, "policies", "/", "small")
			await(t, "the retention", func() bool { return to.messages("log") < 50 })
		}
	}})
	must(t, err)
	if n := int64(to.messages("log")); result.Complete || result.Moved > n || result.Missing == 0 {
		t.Errorf("Warren has %d messages, and the result is %+v", n, result)
	}
}

func TestMessagesThatLeaveTheSourceWithoutArrivingAreMissing(t *testing.T) {
	from, to, o := startPair(t)
	o.Follow = true
	from.fill("jobs", 30, nil)
	to.fill("jobs", 0, amqp.Table{"x-max-length": int32(4)})
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	result, err := prepare(t, o).Run(ctx, &recorder{onProgress: func(p Progress) {
		if p.Moved == 4 && ctx.Err() == nil {
			must(t, from.api.Do(ctx, http.MethodDelete, "/api/queues/%2F/jobs", nil, nil))
			interrupt()
		}
	}})
	must(t, err)
	if result.Complete || result.Left != 0 || result.Missing != 26 || !strings.Contains(result.Queues[0].MissingReason, "without arriving") {
		t.Errorf("got %+v", result)
	}
}

func TestQueueWithALowDeliveryLimitIsMovedOnlyIfItFits(t *testing.T) {
	from, to, o := startPair(t)
	from.fill("jobs", 5, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": int32(0)})
	to.fill("jobs", 0, amqp.Table{"x-max-length": int32(3)})
	_, result := migrate(t, o)
	wantLeft(t, result, "jobs", 5, "delivery limit is too low")
}
