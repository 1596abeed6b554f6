package management_test

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

// expectWarnings sends a request through a follower, and compares the texts of the headers named
// Warning.
func expectWarnings(t *testing.T, w *world, method, path, body string, want ...string) {
	t.Helper()
	var got []string
	for _, header := range w.relayed.As(webtest.Root).Must(method, "/api/"+path, body).Header["Warning"] {
		text, _ := strconv.Unquote(strings.TrimPrefix(header, "299 warren "))
		got = append(got, text)
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s %s %s:\n got %q\nwant %q", method, path, body, got, want)
	}
}

func forJobs(priority int, definition string) string {
	return fmt.Sprintf(`{"pattern":"^jobs","priority":%d,"definition":{%s}}`, priority, definition)
}

func TestRejectedJobsKeepTheirDeadLetterExchangeUnderALimit(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "dead", 0, nil)
		o.backlog(ch, "jobs", 2, nil)
		o.api.Must("PUT", "/api/policies/%2F/retries", forJobs(0, `"dead-letter-exchange":"","dead-letter-routing-key":"dead"`))
		o.api.Must("PUT", "/api/policies/%2F/jobs", forJobs(0, `"max-unacked":20`))
		o.api.Must("POST", jobsPath+"/get", `{"count":2,"ackmode":"reject_requeue_false"}`)
		ch.ExpectDepth("dead", 2)
		o.get("queues/%2F/jobs").expect(`policy="jobs" policies.0="jobs" policies.1="retries" ` +
			`effective_policy_definition.max-unacked=20 effective_policy_definition.dead-letter-routing-key="dead"`)
		o.api.Expect("GET", "/api/queues/%2F?columns=name,policies", "", http.StatusOK, `{"name":"dead","policies":[]}`)
		o.api.Expect("GET", "/api/definitions", "", http.StatusOK, `"definition":{"max-unacked":20}`)
	})
}

func TestPolicyChangesNameWhatQueuesLoseAndGain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", jobsPath, `{"durable":true}`)
		expectWarnings(t, w, "PUT", "policies/%2F/retries", forJobs(0, `"dead-letter-exchange":"amq.topic"`))
		expectWarnings(t, w, "PUT", "policies/%2F/work", forJobs(0, `"max-unacked":20`))
		expectWarnings(t, w, "PUT", "policies/%2F/short", forJobs(0, `"expires":900000`),
			`policy "retries" applies instead of "short" to queue "jobs"`)
		w.root.Expect("GET", jobsPath, "", http.StatusOK, `"displaced_policies":["short"]`)
		expectWarnings(t, w, "PUT", "policies/%2F/first", forJobs(1, `"consumer-timeout":900000,"max-unacked":5`),
			`policy "retries" no longer gives dead-letter-exchange=amq.topic to queue "jobs"`,
			`policy "work" no longer gives max-unacked=20 to queue "jobs"`)
		expectWarnings(t, w, "PUT", "policies/%2F/work", forJobs(0, `"max-unacked":30`),
			`policy "first" overrides max-unacked with 5 for queue "jobs"`)
		w.root.Must("DELETE", "/api/policies/%2F/first", "")
		expectWarnings(t, w, "DELETE", "policies/%2F/retries", "",
			`policy "retries" no longer gives dead-letter-exchange=amq.topic to queue "jobs"`,
			`policy "short" now gives expires=900000 to queue "jobs"`)
	})
}

func TestPolicyChangesNameIgnoredKeys(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/vhosts/%2F", `{"default_queue_type":"classic"}`)
		w.root.Must("PUT", jobsPath, `{"durable":true}`)
		expectWarnings(t, w, "PUT", "policies/%2F/retry", forJobs(0, `"delayed-retry-min":1000`),
			`delayed-retry-min has no effect on queue "jobs": the queue's type is classic`)
		w.root.Expect("GET", jobsPath, "", http.StatusOK, `"ignored_policy_keys":{"delayed-retry-min":"the queue's type is classic"}`)

		const fair, limited = `"fair-key":"tenant"`, `fair-key has no effect on queue "jobs": the queue has a length limit`
		expectWarnings(t, w, "PUT", "policies/%2F/fair", forJobs(0, fair))
		expectWarnings(t, w, "PUT", "operator-policies/%2F/cap", forJobs(0, `"max-length":1000`), limited)
		expectWarnings(t, w, "PUT", "policies/%2F/fair", forJobs(0, fair), limited)
	})
}

func TestSlowingAQueueNamesItsTTLAndLengthLimit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for n := range 5 {
			w.root.Must("PUT", fmt.Sprint(jobsPath, n), `{"durable":true,"arguments":{"x-message-ttl":60000}}`)
		}
		w.root.Must("PUT", jobsPath, `{"durable":true,"arguments":{"x-max-length":50}}`)
		expectWarnings(t, w, "PUT", "policies/%2F/rate", forJobs(0, `"delivery-rate":"1/m"`),
			`with slower deliveries, the TTL of 60000 ms can remove messages from queues "jobs0", "jobs1", "jobs2" and 2 more`,
			`with slower deliveries, the length limit of 50 messages can remove messages from queue "jobs"`)
	})
}

func TestPreviewOfAPolicyChangesNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const path = "/api/policies/%2F/p"
		w.root.Must("PUT", jobsPath, `{"durable":true}`)
		w.root.Must("PUT", path, forJobs(0, `"expires":900000`))
		const lost = `"messages":0,"warnings":["policy \"p\" no longer gives expires=900000 to queue \"jobs\""]}`
		w.stepsThroughFollower([]step{
			{"POST", path + "/preview", forJobs(0, `"max-length":1`), 200, lost},
			{"POST", path + "/preview", `{"delete":true}`, 200, lost},
			{"POST", path + "/preview", forJobs(0, `"expires":900000`), 200, `"losses":[],"messages":0,"warnings":[]}`},
			{"POST", path + "/preview", forJobs(0, `"delivery-rate":"100"`), 400, "such as 100/m"},
			{"POST", path + "/preview", `{"delete":"soon"}`, 400, "delete"},
			{"POST", path + "/preview", `{}`, 400, "pattern"},
			{"POST", "/api/operator-policies/%2F/p/preview", `{"delete":true}`, 404, ""},
			{"GET", jobsPath, "", 200, `"effective_policy_definition":{"expires":900000}`},
		})
	})
}

func TestPolicyThatRabbitMQWouldSkipHasAWarning(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const policy = `{"vhost":"/","name":"p","pattern":"","apply-to":%q,"definition":{"target-group-size":3,"message-ttl":1000}}`
		const want = "Warren applies message-ttl to classic queues too"
		w.root.Expect("POST", "/api/definitions", `{"policies":[`+fmt.Sprintf(policy, "queues")+`]}`, http.StatusOK, want)
		for applyTo, warns := range map[string]bool{"all": true, "classic_queues": true, "quorum_queues": false} {
			got := w.root.Must("PUT", "/api/policies/%2F/p", fmt.Sprintf(policy, applyTo)).Header["Warning"]
			if strings.Contains(strings.Join(got, "\n"), want) != warns {
				t.Errorf("apply-to %s: got the warnings %q", applyTo, got)
			}
		}
	})
}
