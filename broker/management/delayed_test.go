package management_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	topicPath     = "/api/exchanges/%2F/amq.topic"
	delayedPath   = topicPath + "/delayed"
	deleteDelayed = delayedPath + "/delete"
)

// delayAtExchange binds a stream to amq.topic, which therefore holds the delayed messages with a key.
func delayAtExchange(c webtest.Client, key string) {
	c.Must("PUT", "/api/queues/%2F/stream", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
	c.Must("POST", "/api/bindings/%2F/e/amq.topic/q/stream", `{"routing_key":"`+key+`"}`)
}

// delay publishes a message to amq.topic that waits for an hour, with further headers.
func delay(c webtest.Client, key, headers string) {
	c.Expect("POST", topicPath+"/publish", message(key, `{"headers":{"x-delay":3600000`+headers+`}}`), 200, `"routed":true`)
}

func TestDelayedMessagesAreListedAndDeleted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.relayed.As(webtest.Root)
		c.Expect("GET", delayedPath, "", 200, `{"last":0,"messages":[],"next":0`)
		c.Expect("POST", deleteDelayed, "", 200, `"moved":0,"next":0`)
		delayAtExchange(w.root, "#")
		due := time.Now().Add(time.Hour).UTC().Format("2006-01-02T15:04")
		for i := range 600 {
			delay(w.root, fmt.Sprint("k.", i%2), fmt.Sprintf(`,"x-delay-id":%d`, i))
		}
		c.Expect("GET", delayedPath+"?limit=1", "", 200, `"not_before":"`+due)
		c.Expect("GET", delayedPath+"?offset=599", "", 200, `"sequence":600,"state":"deferred"`)
		c.Expect("GET", delayedPath+"?header=x-delay-id=7&key=*.1", "", 200, `"sequence":8,`)
		c.Expect("GET", "/api/exchanges/%2F/missing/delayed", "", 404, "")
		for body, want := range map[string]string{`{"keys":"k.0"}`: "unknown key", `{"key":null}`: "null", `{"limit":-1}`: "limit",
			`{"target":"queue"}`: "unknown key", `{"headers":"a"}`: "list of strings"} {
			c.Expect("POST", deleteDelayed, body, 400, want)
		}
		c.Expect("POST", deleteDelayed+"?key=k.0", "", 400, "unknown query parameter")
		c.Expect("POST", deleteDelayed, `{"dry_run":true,"key":"k.0"}`, 200, `"moved":300,"next":0`)
		c.Expect("POST", deleteDelayed, `{"key":"k.0","limit":200}`, 200, `"moved":200,"next":0`)
		c.Expect("POST", deleteDelayed, `{"key":"k.0"}`, 200, `"moved":100,"next":0`)
		c.Expect("GET", topicPath, "", 200, `"messages_delayed":300`)
		for id, found := range []string{"false", "true"} {
			cancel := message(fmt.Sprint("k.", id), fmt.Sprintf(`{"headers":{"x-delay-cancel":"%d"}}`, id))
			c.Expect("POST", topicPath+"/publish", cancel, 200, `"routed":`+found)
		}
	})
}

func TestTopicPermissionsProtectDelayedMessages(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.PutUser("tenant", "management")
		w.root.Permit("%2F", "tenant", ".*", ".*", ".*")
		w.root.Must("PUT", "/api/topic-permissions/%2F/tenant", `{"exchange":"amq.topic","write":"^own$","read":"^own$"}`)
		delayAtExchange(w.root, "#")
		delay(w.root, "other", `,"x-delay-id":"a"`)
		delay(w.root, "own", `,"x-delay-id":"a","BCC":["other"]`)
		c := w.direct.As("tenant")
		c.Expect("GET", delayedPath+"?offset=1", "", 200, `"messages":[],"next":0,"skipped":0`)
		c.Expect("POST", deleteDelayed, "", 200, `"matched":0,"moved":0`)
		c.Expect("POST", topicPath+"/publish", message("other", `{"headers":{"x-delay-cancel":"a"}}`), 401, "")
		c.Expect("POST", topicPath+"/publish", message("own", `{"headers":{"x-delay-cancel":"a","BCC":["other"]}}`), 401, "")
		c.Expect("POST", topicPath+"/publish", message("own", `{"headers":{"x-delay-cancel":"a"}}`), 200, `"routed":false`)
		delay(c, "own", `,"x-delay-id":"a"`)
		c.Expect("GET", delayedPath, "", 200, `"sequence":3,`)
		c.Expect("POST", deleteDelayed, "", 200, `"matched":1,"moved":1`)
		w.root.Expect("GET", topicPath, "", 200, `"messages_delayed":2`)
	})
}

func TestDeletingDelayedMessagesNeedsItsLevel(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		delay(w.root, "k", "")
		w.root.Expect("GET", delayedPath, "", 200, `"sequence":1,`)
		w.root.Expect("POST", deleteDelayed, "", 400, "needs feature level 24")
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelWorkQueues - 1)) })
}

// Storing them would report success although the waiting message is still delivered.
func TestReplacementAndCancellationNeedTheirLevel(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const refusal = "replacing or cancelling a delayed message needs feature level 24: " +
			"upgrade every node and unset --max-feature-level"
		o := observed{w, w.root}
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "q", 0, nil)
		for _, headers := range []string{`{"x-delay-cancel":"a"}`, `{"x-delay-id":"a","x-delay":1}`} {
			w.root.Expect("POST", "/api/exchanges/%2F/amq.default/publish", message("q", `{"headers":`+headers+`}`), 400, refusal)
		}
		ch.PutWith("", "q", "not delayed", amqp091.Properties{Headers: amqp091.Map{"x-delay-id": "a"}})
		ch.PutWith("", "q", "", amqp091.Properties{Headers: amqp091.Map{"x-delay-cancel": "a"}})
		ch.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicPublishID, refusal)
		advance(time.Second)
		o.get("queues/%2F/q").expect("messages=1")
	}, func(c *server.Config) {
		c.AMQPAddr, c.Cluster.MaxFeatureLevel = c.Cluster.NodeID+":5672", new(uint16(fsm.LevelWorkQueues-1))
	})
}

// withJobQueues binds two queues with deliver-at-header to amq.topic, and schedules n jobs for both.
func withJobQueues(c webtest.Client, n int) {
	c.Must("PUT", "/api/policies/%2F/due", `{"pattern":"^(audit|billing)$","definition":{"deliver-at-header":"eta"}}`)
	for _, queue := range []string{"audit", "billing"} {
		c.Must("PUT", "/api/queues/%2F/"+queue, `{"durable":true}`)
		c.Must("POST", "/api/bindings/%2F/e/amq.topic/q/"+queue, `{"routing_key":"#"}`)
	}
	schedule(c, n)
}

func schedule(c webtest.Client, n int) {
	for i := range n {
		headers := fmt.Sprintf(`{"headers":{"eta":%d}}`, time.Now().Add(time.Hour).UnixMilli())
		c.Expect("POST", topicPath+"/publish", message(fmt.Sprint("k.", i), headers), 200, `"routed":true`)
	}
}

type peekedPage struct {
	Messages []struct {
		Sequence uint64
		Key      string `json:"routing_key"`
	}
	Next, Upto uint64
}

func requestPage(t *testing.T, c webtest.Client, method, path, body string) (page peekedPage) {
	t.Helper()
	if err := json.Unmarshal([]byte(c.Expect(method, path, body, 200, "").Body), &page); err != nil {
		t.Fatal(err)
	}
	return page
}

func TestDelayedRoutesCoverScheduledJobs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.root
		withJobQueues(c, 3)
		delayAtExchange(c, "held")
		delay(c, "held", "")
		c.Expect("GET", topicPath, "", 200, `"messages_delayed":7,"messages_scheduled":6`)
		var keys []string
		var sequences []uint64
		for from := uint64(1); from != 0; {
			page := requestPage(t, c, "GET", fmt.Sprint(delayedPath, "?limit=2&from=", from), "")
			for _, m := range page.Messages {
				keys, sequences = append(keys, m.Key), append(sequences, m.Sequence)
			}
			from = page.Next
		}
		if got, want := strings.Join(keys, " "), "held k.0 k.1 k.2 k.0 k.1 k.2"; got != want {
			t.Fatalf("got the keys %q, want %q", got, want)
		}
		c.Expect("GET", delayedPath+"?offset=5&limit=1", "", 200, fmt.Sprint(`"sequence":`, sequences[5], ","))
		c.Expect("POST", deleteDelayed, fmt.Sprintf(`{"next":%d,"upto":%[1]d}`, sequences[5]), 200, `"moved":1,`)
		c.Expect("GET", "/api/queues/%2F/billing", "", 200, `"messages_scheduled":2`)

		preview := requestPage(t, c, "POST", deleteDelayed, `{"dry_run":true}`)
		schedule(c, 1)
		delay(c, "held", "")
		c.Expect("POST", deleteDelayed, fmt.Sprintf(`{"upto":%d}`, preview.Upto), 200, `"moved":6,"next":0`)
		c.Expect("GET", topicPath, "", 200, `"messages_delayed":3,`)
	})
}

func TestSubscriberDeletesOnlyItsOwnJobs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		withJobQueues(w.root, 10)
		delayAtExchange(w.root, "held")
		delay(w.root, "held", "")
		w.root.PutUser("audit", "management")
		w.root.Permit("%2F", "audit", "^audit$", "^audit$", "^(audit|amq.topic)$")
		c := w.direct.As("audit")
		c.Expect("POST", deleteDelayed, "", 200, `"kept":11,"matched":21,"moved":10,"next":0,"reason":"ACCESS_REFUSED`)
		c.Expect("GET", "/api/queues/%2F/billing/scheduled", "", 401, "")
		w.root.Expect("GET", "/api/queues/%2F/billing", "", 200, `"messages_scheduled":10`)

		w.root.Must("PUT", "/api/queues/%2F/private", `{"durable":true}`)
		w.root.Expect("POST", "/api/queues/%2F/billing/scheduled/move", `{"target":"queue","to":"private"}`, 200, `"moved":10,`)
		c.Expect("GET", delayedPath+"?offset=1", "", 200, `"messages":[]`)
		w.root.Expect("GET", delayedPath+"?offset=10", "", 200, `"routing_key":"k.9"`)
	})
}

func TestMalformedDelayIsRefusedOnlyWhereDelaysApply(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		publish := func(exchange string, status int, want string) {
			t.Helper()
			o.api.Expect("POST", "/api/exchanges/%2F/"+exchange+"/publish", message("q", `{"headers":{"x-delay":"5s"}}`), status, want)
		}
		o.api.Must("PUT", "/api/exchanges/%2F/later", `{"type":"x-delayed-message","arguments":{"x-delayed-type":"direct"}}`)
		publish("amq.direct", 400, "x-delay must be")
		o.api.Must("PUT", "/api/vhosts/%2F", `{"delay_header":"delayed-exchanges"}`)
		publish("amq.direct", 200, "routed")
		publish("later", 400, "x-delay must be")
	})
}

func TestDueTimeIsUsedOrRefused(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		withJobQueues(o.api, 0)
		const refusal = "header 'eta', the due time for queue 'audit', must be a time such as " +
			"2030-01-31T09:00:00+01:00, or Unix seconds or milliseconds, not "
		o.api.Expect("POST", "/api/exchanges/%2F/amq.default/publish", message("audit", `{"headers":{"eta":"Monday"}}`), 400, refusal)

		ch, due := o.amqp("/").Channel(1), time.Now().Add(time.Hour)
		java := due.In(time.FixedZone("", 3600)).Format("2006-01-02T15:04Z07:00[Europe/Paris]")
		for _, eta := range []any{java, due.Unix(), nil, "Monday", nil} {
			ch.PutWith("", "audit", "job", amqp091.Properties{Headers: amqp091.Map{"eta": eta}})
		}
		ch.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicPublishID, refusal+`"Monday"`)
		advance(time.Second)
		o.get("queues/%2F/audit").expect("messages=1 messages_scheduled=2")
	})
}

func TestForwardedDueTimeIsNeverRefused(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		withJobQueues(o.api, 0)
		s, err := o.leader.Broker().Open(broker.Client{User: webtest.Root, Name: "Shovel from RabbitMQ"}, "/", sink{})
		o.check(err)
		defer s.Close()
		properties, err := amqp091.AppendProperties(nil, &amqp091.Properties{Headers: amqp091.Map{"eta": "Monday"}})
		o.check(err)
		o.check(s.PermitPublish(&broker.Publication{RoutingKey: "audit", Properties: properties}))
	})
}
