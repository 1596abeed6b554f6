package management_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const jobsPath = "/api/queues/%2F/jobs"

func TestPauseAndResume(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "idle", 0, nil)
		o.backlog(ch, "jobs", 2, nil)
		for range 2 {
			o.api.Expect("PUT", jobsPath+"/pause", "", http.StatusNoContent, "")
		}
		ch.Consume("jobs", "worker")
		ch.Nothing(untilStuck)
		o.drain("jobs", "waiting paused", "@.stuck=false @.messages=2")
		o.get("queues?sort=state").expect(`0.name="jobs" 0.state="paused" 1.state="running"`)

		for range 2 {
			o.api.Expect("PUT", jobsPath+"/resume", "", http.StatusNoContent, "")
		}
		ch.ExpectBodies("body", "body")
		o.get("queues/%2F/jobs").expect(`state="running"`)
		for _, action := range []string{"audit=queue.pause", "audit=queue.resume"} {
			if got := o.log.Count(action, "user="+webtest.Root, "name=jobs"); got != 2 {
				t.Errorf("got %d lines with %s, want 2", got, action)
			}
		}
	})
}

func TestPausedQueueHasAMetric(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", jobsPath, `{"durable":true}`)
		for action, value := range map[string]string{"/pause": "1", "/resume": "0"} {
			w.root.Must("PUT", jobsPath+action, "")
			w.root.Expect("GET", "/metrics", "", http.StatusOK, `warren_per_queue_paused{queue="jobs",vhost="/"} `+value)
		}
	}, func(c *server.Config) { c.Metrics.MaxQueues = 1 })
}

func TestPauseIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Expect("PUT", jobsPath+"/pause", "", http.StatusNotFound, "")
		w.root.Must("PUT", jobsPath, streamBody)
		w.root.Expect("PUT", jobsPath+"/pause", "", http.StatusBadRequest, "it is a stream")
		w.root.Expect("PUT", jobsPath+"/resume", "", http.StatusBadRequest, "it is a stream")
		w.root.Must("PUT", "/api/queues/%2F/other", `{"durable":true}`)
		w.root.Expect("PUT", "/api/queues/%2F/other/pause?dry_run=true", "", http.StatusBadRequest, "dry_run")
	})
}

func TestPauseNeedsItsFeatureLevel(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", jobsPath, `{"durable":true}`)
		w.root.Expect("PUT", jobsPath+"/pause", "", http.StatusBadRequest, "upgrade every node")
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelWorkQueues - 1)) })
}

func TestOnlyReadersOfAQueueSeeItsKeys(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.api.Must("PUT", "/api/policies/%2F/p", `{"pattern":"","definition":{"fair-key":"tenant","max-unacked-per-key":1}}`)
		o.backlog(ch, "jobs", 1, nil)
		for _, tenant := range []string{"secret", "secret", "secret", "a\xffb", "a\xffb"} {
			ch.PutWith("", "jobs", "", amqp091.Properties{Headers: amqp091.Map{"tenant": tenant}})
		}
		ch.ExpectDepth("jobs", 6)
		ch.Consume("jobs", "worker")
		o.drain("jobs", "waiting key_unacked_limit", "@.keys=2 @.messages=3 drain.keys.count=3 drain.keys.unscanned=0")
		const largest = `"largest":[{"key":"secret","messages_ready":2,"messages_unacknowledged":1},` +
			`{"key":"a` + "\uFFFD" + `b","messages_ready":1,"messages_unacknowledged":1},{"key":null,`
		for user, read := range map[string]string{"reader": "^jobs$", "writer": "^other$"} {
			o.root.PutUser(user, "administrator")
			o.root.Permit("%2F", user, ".*", ".*", read)
		}
		o.relayed.As("reader").Expect("GET", jobsPath, "", http.StatusOK, largest)
		if got := o.relayed.As("writer").Expect("GET", jobsPath, "", http.StatusOK, `"unscanned":0`); strings.Contains(got.Body, "largest") {
			t.Errorf("a user without the read permission sees the keys: %s", got.Body)
		}
		if got := o.relayed.As("reader").Expect("GET", "/api/queues", "", http.StatusOK, "key_unacked_limit"); strings.Contains(got.Body, "unscanned") {
			t.Errorf("a list has counted the keys: %s", got.Body)
		}
	})
}

func TestIgnoredFairKeyIsAProblem(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		problems := func() string {
			advance(15 * time.Second)
			return w.relayed.As(webtest.Root).Must("GET", "/v1/problems", "").Body
		}
		w.root.Must("PUT", "/api/policies/%2F/p", `{"pattern":"","definition":{"fair-key":"tenant"}}`)
		w.root.Must("PUT", "/api/queues/%2F/fair", `{"durable":true}`)
		w.root.Must("PUT", jobsPath, `{"durable":true,"arguments":{"x-max-length":5}}`)
		w.root.Must("PUT", "/api/queues/%2F/grouped", `{"durable":true,"arguments":{"x-group-key":"g"}}`)
		got := problems()
		for _, want := range []string{`queue \"jobs\" in vhost \"/\" ignores fair-key`, "further such queues: 1"} {
			if !strings.Contains(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		w.root.Expect("GET", jobsPath, "", http.StatusOK, `"ignored":true`)
		w.root.Must("DELETE", jobsPath, "")
		w.root.Must("DELETE", "/api/queues/%2F/grouped", "")
		if got := problems(); strings.Contains(got, "fair-key") {
			t.Errorf("the problem remains: %s", got)
		}
	})
}

func TestDefinitionsKeepTheKeysOfWorkQueues(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const definition = `{"deliver-at-header":"eta","delivery-rate":"100/m","delivery-rate-per-key":"1/s",` +
			`"fair-key":"123","max-unacked":20,"max-unacked-per-key":2}`
		w.root.Must("PUT", "/api/policies/%2F/p", `{"pattern":"","definition":`+definition+`}`)
		export := w.root.Must("GET", "/api/definitions", "").Body
		w.root.Must("DELETE", "/api/policies/%2F/p", "")
		w.root.Must("POST", "/api/definitions", export)
		w.root.Expect("GET", "/api/policies/%2F/p", "", http.StatusOK, definition)
	})
}
