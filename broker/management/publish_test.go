package management_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

const (
	publishPath = "/api/exchanges/%2F/amq.default/publish"
	takePath    = "/api/queues/%2F/q/get"
	takeAll     = `{"count":100,"ackmode":"ack_requeue_false","encoding":"auto"}`
)

// message returns the body of a publish request whose payload is "hello".
func message(key, properties string) string {
	return fmt.Sprintf(`{"properties":%s,"routing_key":%q,"payload":"hello","payload_encoding":"string"}`, properties, key)
}

func base64Message(payload []byte) string {
	return strings.NewReplacer("hello", base64.StdEncoding.EncodeToString(payload), "string", "base64").
		Replace(message("q", "{}"))
}

// Field report 25.
func TestPublishedMessageKeepsItsProperties(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/queues/%2F/q", "")
		for _, c := range []webtest.Client{w.root, w.relayed.As(webtest.Root)} {
			c.Expect("POST", publishPath, message("nowhere", "[]"), 200, `{"routed":false}`)
			for _, properties := range []string{`{}`, `{"content_type":"","headers":{},"priority":0,"timestamp":0}`,
				`{"app_id":"a","cluster_id":"c","content_encoding":"gzip","content_type":"text/plain",` +
					`"correlation_id":"é","delivery_mode":2,"expiration":"60000",` +
					`"headers":{"list":[1,2.5,"x"],"n":9007199254740993,"table":{"yes":true}},"message_id":"m",` +
					`"priority":255,"reply_to":"r","timestamp":1700000000,"type":"t","user_id":"root"}`,
			} {
				c.Expect("POST", publishPath, message("q", properties), 200, `{"routed":true}`)
				c.Expect("POST", takePath, takeAll, 200,
					`"payload":"hello","payload_bytes":5,"payload_encoding":"string","properties":`+properties+",")
			}
		}
	})
}

func TestLargeBinaryPayloadIsPublishedThroughFollower(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.relayed.As(webtest.Root)
		c.Must("PUT", "/api/queues/%2F/q", "")
		payload := make([]byte, 1<<20+1)
		_, _ = rand.NewChaCha8([32]byte{}).Read(payload)
		c.Expect("POST", publishPath, base64Message(payload), 200, `{"routed":true}`)
		c.Expect("POST", publishPath, base64Message(append(payload, 0)), 400, "maximum message size is 1048577")
		var got []struct{ Payload []byte }
		w.check(json.Unmarshal([]byte(c.Must("POST", takePath, takeAll).Body), &got))
		if len(got) != 1 || string(got[0].Payload) != string(payload) {
			t.Errorf("got %d messages, or a different payload", len(got))
		}
	}, func(c *server.Config) { c.AMQP.MaxMessage = 1<<20 + 1 })
}

func TestInvalidPublishIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/queues/%2F/q", "")
		for body, reason := range map[string]string{
			`{"payload":""}`: "properties, routing_key, payload_encoding",
			strings.Replace(message("q", "{}"), "string", "hex", 1):    "string or base64",
			strings.Replace(message("q", "{}"), "string", "base64", 1): "not valid base64",
			message(strings.Repeat("k", 256), "{}"):                    "routing_key must not exceed",
			message("q", `"x"`):                                        "properties must be an object",
			message("q", `{"priority":256}`):                           "between 0 and 255",
			message("q", `{"expiration":"soon"}`):                      "milliseconds",
			message("q", `{"message_id":7}`):                           "message_id must be a string",
			message("q", `{"Delivery-Mode":2}`):                        "write delivery_mode",
			message("q", `{"headers":{"CC":"q"}}`):                     "CC",
			message("q", `{"reply_to":"amq.rabbitmq.reply-to"}`):       "needs a consumer",
			message("q", `{"user_id":"other"}`):                        "authenticated user was 'root'",
		} {
			w.root.Expect("POST", publishPath, body, 400, reason)
		}
		w.root.Expect("POST", publishPath, message("q", `{"headers":{"a":"`+strings.Repeat("a", 1<<17)+`"}}`), 413, "headers")
		w.root.Expect("POST", "/api/exchanges/%2F/missing/publish", message("q", "{}"), 404, "")
		w.root.Must("PUT", "/api/exchanges/%2F/inner", `{"internal":true}`)
		w.root.Expect("POST", "/api/exchanges/%2F/inner/publish", message("q", "{}"), 401, "internal exchange")
		w.root.Expect("POST", takePath, takeAll, 200, "[]")

		w.root.Must("PUT", "/api/queues/%2F/full", `{"arguments":{"x-max-length":1,"x-overflow":"reject-publish"}}`)
		w.root.Expect("POST", publishPath, message("full", "{}"), 200, "true")
		w.root.Expect("POST", publishPath, message("full", "{}"), 400, "queue is full")
		for _, limit := range []string{"max-bytes", "max-stored-bytes"} {
			w.root.Must("PUT", "/api/vhost-limits/%2F/"+limit, `{"value":0}`)
			w.root.Expect("POST", publishPath, message("full", "{}"), 400, "("+limit+")")
			w.root.Must("DELETE", "/api/vhost-limits/%2F/"+limit, "")
		}
	})
}

func TestPublishChecksTopicPermissions(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const path = "/api/exchanges/%2F/amq.topic/publish"
		w.root.PutUser("u", "management")
		w.root.Permit("%2F", "u", "", ".*", "")
		w.root.Must("PUT", "/api/topic-permissions/%2F/u", `{"exchange":"amq.topic","write":"^mine$","read":""}`)
		c := w.relayed.As("u")
		c.Expect("POST", path, message("mine", "{}"), 200, "routed")
		c.Expect("POST", path, message("theirs", "{}"), 401, "theirs")
		c.Expect("POST", path, message("mine", `{"headers":{"BCC":["theirs"]}}`), 401, "theirs")
	})
}

func TestAlarmRefusesPublishAndFailsChecks(t *testing.T) {
	var used atomic.Uint64
	inWorld(t, func(t *testing.T, w *world) {
		c := w.relayed.As(webtest.Root)
		c.Must("PUT", "/api/queues/%2F/q", "")
		used.Store(200)
		advance(3 * time.Second)
		c.Expect("POST", publishPath, message("q", "{}"), 503, "low on memory")
		c.Expect("GET", "/api/health/checks/alarms", "", 503, `"resource":"memory"`)
		c.Expect("GET", "/api/healthchecks/node", "", 200, `"failed"`)
		c.Expect("GET", "/api/nodes/warren@n2", "", 200, `"mem_alarm":true`)
		used.Store(0)
		advance(3 * time.Second)
		c.Expect("POST", takePath, takeAll, 200, "[]")
		c.Expect("POST", publishPath, message("q", "{}"), 200, "true")
	}, func(c *server.Config) { c.Broker.Watermarks = broker.Watermarks{MemoryUsed: used.Load, MaxMemory: 100} })
}

// slowReader yields its text after a delay.
type slowReader struct {
	io.Reader
	delay time.Duration
}

func (r *slowReader) Read(b []byte) (int, error) {
	advance(r.delay)
	r.delay = 0
	return r.Reader.Read(b)
}

func TestOnlyRoutesWithOwnTimeoutWaitForSlowBody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		slow := func(body string) io.Reader {
			return io.MultiReader(strings.NewReader(" "), &slowReader{strings.NewReader(body), 25 * time.Second})
		}
		w.root.Must("PUT", "/api/queues/%2F/q", "")
		for _, c := range []webtest.Client{w.root, w.relayed.As(webtest.Root)} {
			if got := c.Stream("POST", publishPath, slow(message("q", "{}"))); got.Body != `{"routed":true}` {
				t.Errorf("slow publish: %d %s", got.Status, got.Body)
			}
		}
		if got := w.root.Stream("PUT", "/api/queues/%2F/slow", slow("{}")); got.Status != 400 {
			t.Errorf("slow declaration: %d %s", got.Status, got.Body)
		}
		advance(25 * time.Second) // until the client has stopped sending
	})
}
