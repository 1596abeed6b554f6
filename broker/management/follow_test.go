package management_test

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/leader/follow"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// liveTrace reads a trace of the vhost "/".
type liveTrace struct {
	t *testing.T
	io.Closer
	lines *bufio.Reader
}

func (w *world) follow(user, query string) *liveTrace {
	w.t.Helper()
	body := w.beginDownload(w.Leader(), user, "/api/trace/%2F?"+query)
	return &liveTrace{w.t, body, bufio.NewReader(body)}
}

// records returns the records up to the first heartbeat that is written after the call, or to the end.
func (l *liveTrace) records() (list []follow.Record) {
	for began := time.Now(); ; {
		var r follow.Record
		line, err := l.lines.ReadBytes('\n')
		if err != nil {
			return append(list, follow.Record{Event: "end"})
		}
		if err := json.Unmarshal(line, &r); err != nil {
			l.t.Fatalf("%s: %v", line, err)
		}
		if r.Event == "heartbeat" && r.Time.Sub(began) > time.Second {
			return list
		} else if r.Event != "heartbeat" && r.Event != "start" {
			list = append(list, r)
		}
	}
}

// expect compares the next records with texts of the form "EVENT PLACE: REASON", which may be cut short.
func (l *liveTrace) expect(want ...string) []follow.Record {
	l.t.Helper()
	var got []string
	records := l.records()
	for _, r := range records {
		text := strings.TrimSpace(string(r.Event) + " " + cmp.Or(r.Queue, r.Exchange))
		if r.Count > 0 {
			text += fmt.Sprint(" x", r.Count)
		}
		got = append(got, strings.Join(append([]string{text}, r.To...), " > ")+": "+r.Reason)
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		l.t.Fatalf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	return records
}

// tracedWorld has an AMQP channel on a follower, and a queue "dead" that is bound to amq.fanout.
type tracedWorld struct {
	*world
	ch *amqptest.Channel
}

func inTracedWorld(t *testing.T, test func(tracedWorld), configure ...func(*server.Config)) {
	inWorld(t, func(t *testing.T, w *world) {
		tw := tracedWorld{w, followerChannel(t, w.Cluster, false)}
		tw.declare("dead", nil)
		tw.ch.Bind("dead", "amq.fanout", "", nil)
		test(tw)
	}, append(configure, func(c *server.Config) { c.AMQPAddr = c.Cluster.NodeID + ":5672" })...)
}

// declare also binds the queue to amq.topic, by its name.
func (w tracedWorld) declare(queue string, arguments amqp091.Map) {
	w.ch.Declare(&amqp091.QueueDeclare{Queue: queue, Durable: true, Arguments: amqptest.Table(w.t, arguments)})
	w.ch.Bind(queue, "amq.topic", queue, nil)
}

func (w tracedWorld) put(key string, headers amqp091.Map) {
	w.ch.PutWith("amq.topic", key, "héllo", amqp091.Properties{Headers: headers, MessageID: "id-" + key})
}

const toDead = "x-dead-letter-exchange"

func TestTraceFollowsAMessageThroughItsLife(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		w.declare("q", amqp091.Map{toDead: "amq.fanout", "x-dead-letter-routing-key": "other", "x-delayed-retry-min": 1000})
		w.declare("again", nil)
		trace := w.follow(webtest.Root, "exchange=amq.topic&key=q.%23&header=customer=42&message_id=id-q&body=2")
		w.put("again", amqp091.Map{"customer": 42})
		w.put("q", amqp091.Map{"customer": 42, "x-delay": 2000, "BCC": []any{"hidden"}})
		w.ch.Consume("q", "worker")
		w.ch.Nack(w.ch.Deliver().Tag, false, true)
		w.ch.Nack(w.ch.Deliver().Tag, false, false)
		records := trace.expect("published amq.topic", "delayed q: x-delay is 2000 ms", "released q > q",
			"stored q", "delivered q", "requeued q: retry in 1000 ms", "delivered q", "rejected q",
			"dead-lettered q > dead: rejected", "stored dead")
		w.root.Must("POST", "/api/queues/%2F/dead/move", `{"target":"queue","to":"again"}`)
		w.ch.Drain("again")
		records = append(records, trace.expect("moved dead > again", "stored again", "delivered again", "acknowledged again")...)
		for i, r := range records {
			if r.Message != records[0].Message || r.MessageID != "id-q" || (r.Content != nil) != (i == 0) {
				w.t.Errorf("record %d is %+v", i, r)
			}
		}
		content, retry := string(records[0].Content), records[6]
		if !strings.Contains(content, `"payload":"h","payload_bytes":6`) || strings.Contains(content, "hidden") {
			w.t.Errorf("the content is %s", content)
		}
		if retry.Consumer != "worker" || retry.DeliveryCount != 1 || *retry.ElapsedMS < 990 || records[8].ID == records[9].ID ||
			records[0].Client.User != webtest.Root || *records[7].Client != *retry.Client || records[10].Client.Peer == retry.Client.Peer {
			w.t.Errorf("got %+v", records)
		}
	})
}

func TestTraceExplainsWhyAMessageIsGone(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		trace := w.follow(webtest.Root, "")
		w.put("typo", nil)
		trace.expect("published amq.topic", "unroutable amq.topic: no binding")
		again := func() { w.put("q", amqp091.Map{"n": 1}) }
		get := func() uint64 { return w.ch.MustGet("q").Tag }
		for _, c := range []struct {
			arguments amqp091.Map
			then      func()
			want      string
		}{
			{amqp091.Map{"x-message-ttl": 50}, func() {}, "expired q: message-ttl is 50 ms"},
			{amqp091.Map{"x-message-ttl": 50, toDead: "typo"}, func() {}, "expired|dead-lettered q: expired|unroutable typo: the exchange does not"},
			{amqp091.Map{"x-message-ttl": 50, toDead: "amq.topic"}, func() {}, "expired|dead-lettered|unroutable amq.topic: dead-lettering it again"},
			{amqp091.Map{"x-max-length": 1}, again, "published|stored|dropped q: max-length is 1"},
			{amqp091.Map{"x-max-length-bytes": 9, "x-overflow": "reject-publish"}, again, "published|refused q: max-length-bytes is 9"},
			{amqp091.Map{"x-max-length": 1, "x-overflow": "reject-publish-dlx", toDead: "amq.fanout"}, again,
				"published|refused q|dropped q|dead-lettered q > dead: maxlen|stored dead"},
			{amqp091.Map{"x-deduplication-header": "n"}, again, "published|duplicate q"},
			{amqp091.Map{"x-delivery-limit": 0}, func() { w.ch.Send(&amqp091.BasicReject{DeliveryTag: get(), Requeue: true}) },
				"delivered|dropped q: delivery-limit is 0"},
			{nil, func() { w.ch.Nack(get(), false, false) }, "delivered|rejected q: the queue has no dead-letter exchange"},
			{nil, func() { get(); w.ch.Leave(); w.ch.Reopen() }, "delivered|requeued q: the channel or connection closed"},
			{nil, func() { get(); again(); w.ch.Pass(&amqp091.QueuePurge{Queue: "q"}) }, "delivered|published|stored|deleted q: the queue was purged"},
			{nil, func() { w.ch.Pass(&amqp091.QueueDelete{Queue: "q"}) }, "deleted q: the queue was deleted"},
			{nil, func() { w.ch.PutWith("", "q", "", amqp091.Properties{Expiration: "7"}) }, "published amq.default|stored|expired q: expiration is 7 ms"},
			{amqp091.Map{"x-queue-type": "stream"}, func() {
				w.ch.Qos(1, false)
				w.ch.ConsumeWith(&amqp091.BasicConsume{Queue: "q", Arguments: amqptest.Table(w.t, amqp091.Map{"x-stream-offset": "first"})})
			}, "delivered q"},
			{amqp091.Map{"x-consumer-timeout": 1000}, func() { w.ch.Consume("q", "") }, "delivered|requeued q: the acknowledgement timed out"},
			{amqp091.Map{"x-max-length": 1, "x-overflow": "reject-publish"}, func() {
				w.ch.Pass(&amqp091.TxSelect{})
				again()
				w.ch.Send(&amqp091.TxCommit{})
			}, "published|refused q: queue 'q' in vhost '/' does not have capacity|gap: a commit failed"},
			{nil, func() { w.ch.ExpectDepth("q", 1); w.ch.Put("typo", "", "") }, "published typo|refused typo: the exchange does not exist"},
			{nil, func() {
				w.ch.ExpectDepth("q", 1)
				w.ch.PutWith("amq.topic", "q", "", amqp091.Properties{UserID: "other"})
			},
				"published|refused amq.topic: user_id"},
		} {
			w.ch = followerChannel(w.t, w.Cluster, false)
			w.declare("q", c.arguments)
			again()
			c.then()
			trace.expect(strings.Split("published amq.topic|stored q|"+c.want, "|")...)
			w.root.Do("DELETE", "/api/queues/%2F/q", "")
			trace.records()
		}
	})
}

func TestTraceAccountsForEarlierMessages(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		w.declare("q", amqp091.Map{"x-max-length": 3})
		w.declare("short", amqp091.Map{"x-message-ttl": 1000, toDead: "amq.fanout"})
		for _, key := range []string{"q", "q", "q", "short"} {
			w.put(key, nil)
		}
		w.ch.ExpectDepth("q", 3)
		all, filtered := w.follow(webtest.Root, "queue=q"), w.follow(webtest.Root, "exchange=amq.topic")
		w.ch.Put("", "q", "")
		w.ch.Put("", "q", "")
		w.ch.Get("q", true)
		all.expect("published", "stored q", "dropped q x1: max-length", "published", "stored q", "dropped q x1", "delivered q", "acknowledged q")
		filtered.expect("gap q: earlier messages", "delivered q", "acknowledged q", "dead-lettered short > dead: expired", "stored dead")

		held := w.ch.MustGet("q")
		filtered = w.follow(webtest.Root, "key=q")
		w.ch.Nack(held.Tag, false, false)
		filtered.expect("gap q: earlier messages in 'q' are being rejected")
	})
}

func TestFilteredTraceAccountsForEarlierDeliveries(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		for range 4 {
			w.put("dead", nil)
		}
		first, second := w.ch.MustGet("dead"), w.ch.MustGet("dead")
		trace := w.follow(webtest.Root, "key=other")
		w.put("dead", nil)
		w.ch.Drain("dead")
		trace.expect()
		w.ch.Send(&amqp091.BasicAck{DeliveryTag: first.Tag})
		w.ch.Nack(second.Tag, false, true)
		trace.expect("gap dead: earlier messages in 'dead' are being acknowledged", "gap dead: earlier messages in 'dead' are being requeued")
	})
}

func TestTraceOfWideAndIndirectRoutes(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		for i := range 69 {
			w.declare(fmt.Sprint("q", i), nil)
			w.ch.Bind(fmt.Sprint("q", i), "amq.fanout", "", nil)
		}
		w.ch.BindExchange("amq.fanout", "amq.topic", "all")
		inner, last := w.follow(webtest.Root, "exchange=amq.fanout"), w.follow(webtest.Root, "queue=q68")
		w.put("all", nil)
		last.expect("published amq.topic", "stored q68")
		inner.expect(slices.Concat([]string{"published amq.topic"}, slices.Repeat([]string{"stored"}, 65),
			[]string{"gap amq.topic: the trace follows only 65 of the message's 70 copies"})...)

		copied := w.follow(webtest.Root, "key=q1")
		w.put("none", amqp091.Map{"CC": []any{"q1"}})
		copied.expect("published amq.topic", "stored q1")

		w.declare("log", amqp091.Map{"x-queue-type": "stream"})
		w.ch.BindExchange("amq.topic", "amq.direct", "log")
		outer := w.follow(webtest.Root, "exchange=amq.topic")
		for _, exchange := range []string{"amq.topic", "amq.direct", "amq.direct"} {
			w.ch.Put(exchange, "log", "")
		}
		outer.expect("published", "stored log", "published", "stored log", "gap log: the filter", "published", "stored log")
	})
}

func TestTraceShowsDirectReplies(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		trace := w.follow(webtest.Root, "message_id=reply")
		w.ch.ConsumeWith(&amqp091.BasicConsume{Queue: broker.ReplyQueue, NoAck: true})
		w.ch.PutWith("", "dead", "", amqp091.Properties{ReplyTo: broker.ReplyQueue})
		address, _ := w.ch.MustGet("dead").Properties.Value(amqp091.PropertyReplyTo)
		w.ch.PutWith("", string(address), "", amqp091.Properties{MessageID: "reply"})
		if r := trace.expect("published amq.default", "delivered "+broker.ReplyQueue); !r[1].Untracked {
			w.t.Error("the delivery awaits a settlement")
		}
		w.ch.PutWith("", broker.ReplyQueue+".gone", "", amqp091.Properties{MessageID: "reply"})
		trace.expect("published amq.default", "unroutable "+broker.ReplyQueue+": the requester is gone")
	})
}

func TestTraceShowsOnlyWhatItsUserMayRead(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		w.declare("mine", amqp091.Map{"x-message-ttl": 10, toDead: "amq.fanout"})
		w.declare("secret", nil)
		w.root.PutUser("ann", "monitoring")
		w.root.Permit("%2F", "ann", "", "", `^(mine|amq\.default)$`)
		w.direct.As("ann").Expect("GET", "/api/trace/%2F?queue=secret", "", 401, "no read permission")
		trace, ofQueue := w.follow("ann", ""), w.follow("ann", "queue=mine&key=none")
		w.ch.Put("", "secret", "")
		w.put("secret", nil)
		w.put("mine", nil)
		w.root.Must("PUT", "/api/vhosts/other", "")
		w.root.Must("PUT", "/api/queues/other/mine", "")
		w.publish("other", "mine")
		if r := trace.expect("stored mine", "expired mine", "dead-lettered mine: expired"); r[0].Content == nil {
			w.t.Error("the first visible step has no content")
		}

		w.root.Permit("%2F", "ann", "", "", `^amq\.topic$`)
		w.root.Must("PUT", "/api/topic-permissions/%2F/ann", `{"exchange":"amq.topic","write":"","read":"^mine$"}`)
		w.put("secret", nil)
		w.put("mine", nil)
		w.ch.Pass(&amqp091.QueuePurge{Queue: "secret"})
		shovel := w.connect("shovel", "host", "/") // it stores messages that have passed no local exchange
		defer shovel.Close()
		_, err := shovel.Enqueue(w.t.Context(), "secret", []broker.Publication{{Exchange: "amq.topic", RoutingKey: "mine"}})
		w.check(err)
		trace.expect("published amq.topic")
		ofQueue.expect("gap: access to queue 'mine'", "end")
		w.follow("ann", "exchange=amq.direct").expect("gap: the user may not read exchange 'amq.direct'")

		w.root.PutUser("ann", "management")
		w.put("mine", nil)
		trace.expect("gap", "end")
		if n := w.log.Count("audit=messages.trace", "user=ann"); n != 4 {
			w.t.Errorf("%d audit lines, want 4", n)
		}
	})
}

func TestTraceEndsWithAGap(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		commands := w.leader.Broker().Stats().Commands
		trace := w.follow(webtest.Root, "")
		trace.expect()
		if w.leader.Broker().Stats().Commands != commands {
			w.t.Error("the trace wrote to the log")
		}
		w.check(w.leader.Broker().HandOver(w.t.Context()))
		trace.expect("gap: the leader changed", "end")
		trace = w.follow(webtest.Root, "")
		w.root.Must("DELETE", "/api/vhosts/%2F", "")
		trace.expect("gap: vhost '/' is deleted", "end")
	})
}

func TestRestoreEndsATrace(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		file, trace := w.root.Must("GET", "/api/backup", "").Body, w.follow(webtest.Root, "")
		w.root.Must("POST", "/api/restore", file)
		trace.expect("gap: a restore is in progress", "end")
	})
}

func TestTraceStopsAfterItsDuration(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		trace := w.follow(webtest.Root, "duration=1s")
		w.put("dead", nil)
		<-time.After(990 * time.Millisecond)
		w.put("dead", amqp091.Map{"CC": 1})
		<-time.After(time.Second)
		w.put("dead", nil)
		trace.expect("published", "stored dead", "published", "refused", "stop", "end")

		trace = w.follow(webtest.Root, "duration=20ms&queue=dead")
		for _, n := range w.followers {
			w.Net.Cut(w.leader.ID, n.ID)
		}
		trace.expect("gap: this node could not confirm its leadership", "end")
	})
}

func TestTraceRefusesBadRequests(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for query, part := range map[string]string{"body=4097": "body must", "trace_id=12": "32 hexadecimal", "header==1": "no name",
			"kee=a": "unknown query parameter", "queue=a&queue=b": "one value", "key=" + strings.Repeat("a", 256): "255 bytes",
			strings.Repeat("header=a&", 65): "64 headers", "duration=5": "such as 30s", "duration=0s": "positive"} {
			w.root.Expect("GET", "/api/trace/%2F?"+query, "", 400, part)
		}
		for path, part := range map[string]string{"v": "no vhost 'v'", "%2F?queue=q": "no queue 'q'", "%2F?exchange=x": "no exchange 'x'"} {
			w.root.Expect("GET", "/api/trace/"+path, "", 404, part)
		}
		var last io.Closer
		for _, vhost := range []string{"a", "b", "c", "d"} {
			w.root.Must("PUT", "/api/vhosts/"+vhost, "")
			for range 4 {
				last = w.beginDownload(w.leader, webtest.Root, "/api/trace/"+vhost)
			}
			w.root.Expect("GET", "/api/trace/"+vhost, "", 429, "at most 4 traces")
		}
		w.root.Expect("GET", "/api/trace/%2F", "", 429, "16 in all")
		last.Close()
		<-time.After(time.Second)
		w.follow(webtest.Root, "")
	})
}

func TestSlowTraceDelaysNoClient(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		slow, stalled := w.follow(webtest.Root, ""), w.follow(webtest.Root, "")
		w.ch.Confirm()
		began := time.Now()
		for range 200 {
			w.put("nowhere", amqp091.Map{"large": strings.Repeat("x", 100<<10)})
		}
		w.ch.Settled(1, 200)
		if time.Since(began) > 5*time.Second {
			w.t.Errorf("the confirms took %v of virtual time", time.Since(began))
		}
		records := slow.records()
		last, skipped := records[len(records)-1], 200-len(records)/2
		if last.Event != "gap" || !strings.Contains(last.Reason, fmt.Sprint("skipped ", skipped, " ")) ||
			w.leader.Broker().Stats().TraceDropped < uint64(skipped) {
			w.t.Errorf("%d records end with %+v", len(records), last)
		}
		w.put("dead", nil)
		slow.expect("published", "stored dead")
		<-time.After(time.Minute)
		if records := stalled.records(); records[len(records)-1].Event != "end" {
			w.t.Error("the stalled reader is still connected")
		}
	})
}

func TestSpansAcrossALeaderChange(t *testing.T) {
	var spans chan broker.Span
	inTracedWorld(t, func(w tracedWorld) {
		spans = make(chan broker.Span, 100)
		names := map[[8]byte]string{{7: 2}: "header"}
		expect := func(want ...string) {
			w.t.Helper()
			var got []string
			for <-time.After(time.Second); len(spans) > 0; {
				s := <-spans
				names[s.ID] = s.Name
				got = append(got, fmt.Sprint(names[s.Parent], " > ", s.Name, " ", s.Outcome, " ", s.DeliveryCount, s.Failed))
				if s.TraceID != [16]byte{15: 1} || s.Vhost != "/" || s.MessageID != "id-"+s.RoutingKey || s.End.Before(s.Start) {
					w.t.Errorf("got %+v", s)
				}
			}
			if !slices.Equal(got, want) {
				w.t.Fatalf("got %q\nwant %q", got, want)
			}
		}
		const parent = "00-00000000000000000000000000000001-0000000000000002-0"
		w.declare("q", amqp091.Map{toDead: "amq.fanout"})
		w.put("typo", amqp091.Map{"traceparent": parent + "1"})
		w.put("q", amqp091.Map{"traceparent": parent + "1"})
		w.put("q", amqp091.Map{"traceparent": parent + "0"})
		w.put("q", amqp091.Map{"traceparent": []any{parent + "1"}})
		w.ch.Nack(w.ch.MustGet("q").Tag, false, true)
		w.ch.Nack(w.ch.MustGet("q").Tag, false, false)
		w.ch.Drain("q")
		expect("header > route amq.topic unroutable 0 true", "header > route amq.topic stored 0 false",
			"route amq.topic > wait q delivered 0 false", "route amq.topic > deliver q requeued 0 false",
			"route amq.topic > wait q delivered 1 false", "route amq.topic > deliver q rejected 1 true",
			"header > route amq.fanout stored 0 false")
		w.check(w.leader.Broker().HandOver(w.t.Context()))
		w.ch.Drain("dead")
		expect("header > deliver dead acknowledged 0 false")
	}, func(c *server.Config) { c.Broker.ExportSpan = func(s broker.Span) { spans <- s } })
}
