package frontend_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// scripted is a channel on a follower, whose reader is the test itself.
type scripted struct {
	*frontend.Channel
	cluster *lineCluster
	t       *testing.T
}

// withChannel runs a test as the user u, after publishing one message to the queue q.
func withChannel(t *testing.T, arguments string, test func(t *testing.T, c scripted)) {
	withLineCluster(t, func(t *testing.T, cluster *lineCluster) {
		c := scripted{cluster: cluster, t: t}
		c.manage("PUT", "users/u", `{"password": "a long password", "tags": ""}`)
		c.permitReading(".*")
		c.manage("PUT", "queues/%2F/dead", `{"durable": true}`)
		c.manage("PUT", "queues/%2F/q", `{"durable": true, "arguments": {`+arguments+`}}`)
		c.manage("POST", "exchanges/%2F/amq.default/publish",
			`{"routing_key": "q", "payload": "body", "payload_encoding": "string", "properties": {}}`)
		conns := make(chan *frontend.Conn)
		script := func(conn *frontend.Conn) { conns <- conn; <-t.Context().Done() }
		cluster.script.Store(&script)
		cluster.connect(cluster.Followers()[0])
		n := &lineConn{Conn: <-conns}
		c.want(fsm.OK, n.login([4]string{"u", "a long password"}))
		c.Channel = n.channel
		test(t, c)
	})
}

func (c scripted) manage(method, path, body string) {
	c.t.Helper()
	transport := &http.Transport{DisableKeepAlives: true,
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) { return c.cluster.Dial(address), nil }}
	request, err := http.NewRequest(method, "http://"+c.cluster.Leader().HTTPAddr()+"/api/"+path, strings.NewReader(body))
	c.want(fsm.OK, err)
	request.SetBasicAuth("guest", "guest")
	response, err := transport.RoundTrip(request)
	c.want(fsm.OK, err)
	if _ = response.Body.Close(); response.StatusCode/100 != 2 {
		c.t.Fatalf("%s %s: %s", method, path, response.Status)
	}
}

func (c scripted) permitReading(pattern string) {
	c.manage("PUT", "permissions/%2F/u", `{"configure": ".*", "write": ".*", "read": "`+pattern+`"}`)
}

func (c scripted) want(code fsm.Code, err error) {
	c.t.Helper()
	if err == nil && code != fsm.OK || err != nil && broker.AsError(err).Code != code {
		c.t.Fatalf("got error %v, want code %d", err, code)
	}
}

func field(name string, value any) []byte {
	b, _ := amqp091.AppendField(nil, name, value)
	return b
}

func (c scripted) annotate(tag uint64, value string) error {
	return c.Annotate(c.Context(), tag, field("x-opt-a", value))
}

func (c scripted) settle(kind fsm.SettleKind, tag uint64) {
	c.want(fsm.OK, c.Settle(kind, tag, false, func(err error) error { return err }))
}

// get waits for a message, checks its annotation and returns its tag.
func (c scripted) get(queue, want string) (tag uint64) {
	c.t.Helper()
	var got string
	c.cluster.Await("a message", func() bool {
		found, err := c.Get(c.Context(), queue, false, func(d *broker.Delivery, _ uint64) {
			v, _ := amqp091.PropertyBytes(d.Message.Properties).Headers().Lookup("x-opt-a")
			tag, got = d.Tag, string(v.Raw)
		})
		c.want(fsm.OK, err)
		return found
	})
	if got != want {
		c.t.Fatalf("got annotation %q, want %q", got, want)
	}
	return tag
}

func TestAnnotationSurvivesLeaderChangeAndDeadLettering(t *testing.T) {
	const deadLetters = `"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"`
	for delay, more := range []string{"", `, "x-group-key": "routing-key"`, `, "x-max-length": 5`, `, "x-max-priority": 5`, ""} {
		withChannel(t, deadLetters+more, func(t *testing.T, c scripted) {
			tag, leader, result := c.get("q", ""), c.cluster.Leader(), make(chan error, 1)
			go func() { result <- c.annotate(tag, "1") }()
			synctest.Wait() // the request is in flight
			time.Sleep(time.Duration(delay) * nodetest.Latency)
			synctest.Wait()
			leader.Kill()
			c.want(fsm.OK, <-result)
			c.settle(fsm.Return, tag)
			c.want(fsm.OK, c.annotate(tag, "settled"))
			tag = c.get("q", "1")
			c.EnableTransactions()
			c.settle(fsm.Reject, tag)
			c.want(fsm.OK, c.annotate(tag, "2"))
			c.want(fsm.OK, c.Transaction().Commit())
			c.get("dead", "2")
		})
	}
}

func TestAnnotateChecksItsInputButNotAlarms(t *testing.T) {
	withChannel(t, "", func(t *testing.T, c scripted) {
		tag := c.get("q", "")
		c.permitReading("other")
		c.want(fsm.AccessRefused, c.annotate(tag, "1"))
		c.permitReading("^q$")
		c.cluster.memory.Store(2000)
		c.cluster.Await("the alarm", c.cluster.Leader().Broker().Blocked)
		c.want(fsm.OK, c.annotate(tag, "1"))
		c.want(fsm.OK, c.annotate(tag+1, "unknown"))
		c.want(fsm.ContentTooLarge, c.annotate(tag, strings.Repeat("a", 5000)))
		c.want(fsm.ContentTooLarge, c.Annotate(c.Context(), tag, field("x-b", strings.Repeat("b", 4080))))
		c.want(fsm.PreconditionFailed, c.Annotate(c.Context(), tag, []byte("\x03x-aF\x00\x00\x00\x01\x09")))
		c.settle(fsm.Return, tag)
		tag = c.get("q", "1")
		c.manage("DELETE", "queues/%2F/q", "")
		c.want(fsm.OK, c.annotate(tag, "gone"))
	})
}

func TestDescribeQueue(t *testing.T) {
	withChannel(t, `"x-queue-type": "quorum"`, func(t *testing.T, c scripted) {
		got, err := c.DescribeQueue(c.Context(), "q")
		want := frontend.QueueDetails{Queue: broker.Queue{Name: "q", Durable: true, Arguments: field("x-queue-type", "quorum")},
			Type: "quorum", Ready: 1, Leader: "warren@" + c.cluster.Leader().ID,
			Replicas: []string{"warren@n1", "warren@n2", "warren@n3"}}
		slices.Sort(got.Replicas)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v and error %v, want %+v", got, err, want)
		}
		_, err = c.DescribeQueue(c.Context(), "missing")
		c.want(fsm.NotFound, err)
	})
}

func TestBindingsDifferOnlyInArguments(t *testing.T) {
	withChannel(t, "", func(t *testing.T, c scripted) {
		bind := func(queue, key string, arguments []byte) broker.Binding {
			b := broker.Binding{Source: "amq.direct", Destination: queue, Key: key, Arguments: arguments}
			c.want(fsm.OK, c.Bind(c.Context(), b))
			return b
		}
		want := []broker.Binding{bind("q", "k", nil), bind("q", "k", field("a", "1"))}
		bind("q", "other", nil)
		bind("dead", "k", nil)
		got, err := c.Bindings(c.Context(), want[1])
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got %v and error %v, want %v", got, err, want)
		}
		for i := range 20 {
			bind("q", "k", field(fmt.Sprint(i), strings.Repeat("a", 60_000)))
		}
		_, err = c.Bindings(c.Context(), want[0])
		c.want(fsm.ContentTooLarge, err)
		c.permitReading("^q$")
		_, err = c.Bindings(c.Context(), want[0])
		c.want(fsm.AccessRefused, err)
	})
}
