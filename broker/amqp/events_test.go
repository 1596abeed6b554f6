package amqp_test

import (
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// eventWatcher consumes events.
type eventWatcher struct{ *amqptest.Channel }

func watchEvents(ch *amqptest.Channel, keys ...string) eventWatcher {
	ch.ConsumeWith(&amqp091.BasicConsume{Queue: ch.Queue("events"), NoAck: true})
	for _, key := range keys {
		ch.Bind("events", fsm.EventExchange, key, nil)
	}
	return eventWatcher{ch}
}

// expect fails unless the next event has the routing key and includes the headers.
func (w eventWatcher) expect(key string, headers amqp091.Map) amqp091.Map {
	w.T.Helper()
	d := w.Deliver()
	var p amqp091.Properties
	if err := amqp091.DecodeProperties(d.Properties, &p); err != nil || d.Key != key {
		w.T.Fatalf("got event %s %v (%v), want %s", d.Key, p.Headers, err, key)
	}
	if ms, _ := p.Headers["timestamp_in_ms"].(int64); ms == 0 || ms/1000 != p.Timestamp.Unix() ||
		p.DeliveryMode != amqp091.Persistent || d.Exchange != fsm.EventExchange || len(d.Body) > 0 {
		w.T.Errorf("%s: got %+v from exchange %s with body %q", key, p, d.Exchange, d.Body)
	}
	for name, want := range headers {
		if got := p.Headers[name]; !reflect.DeepEqual(got, want) {
			w.T.Errorf("%s: header %s is %#v, want %#v", key, name, got, want)
		}
	}
	return p.Headers
}

// operate opens an administrator's session on the leader.
func (c *testCluster) operate(vhost string) *broker.Session {
	s, err := c.Leader().Broker().Operate(broker.Client{User: "admin"}, vhost)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(s.Close)
	return s
}

// Field report 16: the events of a client's life in another vhost, through a follower.
func TestEventsOfAClient(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		noError(t, c.operate("").PutVhost(t.Context(), "v"))
		follower := c.Followers()[0]
		_, ch := c.dial(follower)
		w := watchEvents(ch, "#")
		w.expect("binding.created", amqp091.Map{"source_name": fsm.EventExchange, "routing_key": "#"})

		conn := amqptest.On(t, c.Dial(follower.AMQPAddr()))
		conn.Open(amqptest.Options{Vhost: "v"})
		w.expect("user.authentication.success", amqp091.Map{"name": "guest", "auth_mechanism": "PLAIN", "ssl": false})
		created := w.expect("connection.created", amqp091.Map{"user": "guest", "vhost": "v",
			"protocol": "{0,9,1}", "node": "warren@" + follower.ID})
		ch = conn.Channel(7)
		channel := w.expect("channel.created", amqp091.Map{"number": int64(7), "connection": created["pid"],
			"name": fmt.Sprint(created["name"], " (7)")})
		for range 2 { // the second round changes nothing
			ch.Call(&amqp091.ExchangeDeclare{Exchange: "x", Type: "topic", AutoDelete: true})
			ch.Declare(&amqp091.QueueDeclare{Queue: "q", Exclusive: true,
				Arguments: amqptest.Table(t, amqp091.Map{"x-max-length": int32(5)})})
			ch.Bind("q", "x", "k", nil)
		}
		w.expect("exchange.created", amqp091.Map{"name": "x", "vhost": "v", "type": "topic", "auto_delete": true})
		w.expect("queue.created", amqp091.Map{"name": "q", "vhost": "v", "exclusive": true, "durable": false,
			"user_who_performed_action": "guest", "owner_pid": created["pid"], "type": "rabbit_classic_queue",
			"arguments": []any{`{<<"x-max-length">>,signedint,5}`}})
		binding := amqp091.Map{"vhost": "v", "source_name": "x", "destination_name": "q",
			"destination_kind": "queue", "routing_key": "k", "arguments": []any{}}
		w.expect("binding.created", binding)
		ch.Qos(3, false)
		ch.Consume("q", "first")
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "first"})
		ch.Consume("q", "second")
		conn.Close()
		for _, tag := range []string{"first", "second"} {
			consumer := amqp091.Map{"consumer_tag": tag, "queue": "q", "channel": channel["pid"],
				"prefetch_count": int64(3), "ack_required": true}
			w.expect("consumer.created", consumer)
			w.expect("consumer.deleted", consumer)
		}
		w.expect("channel.closed", amqp091.Map{"pid": channel["pid"]})
		w.expect("connection.closed", amqp091.Map{"pid": created["pid"], "name": created["name"]})
		w.expect("binding.deleted", binding)
		w.expect("exchange.deleted", amqp091.Map{"name": "x", "vhost": "v"})
		w.expect("queue.deleted", amqp091.Map{"name": "q", "vhost": "v"})

		conn = amqptest.On(t, c.Dial(follower.AMQPAddr()))
		conn.Start()
		conn.SendStartOk(amqptest.Options{Response: "\x00guest\x00hunter2"})
		failure := w.expect("user.authentication.failure", amqp091.Map{"name": "guest"})
		if strings.Contains(fmt.Sprint(failure), "hunter2") {
			t.Errorf("the event has the password: %v", failure)
		}
		w.Nothing(5 * time.Second)
	})
}

func TestEventsContinueUnderANewLeader(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		_, ch := c.dial(c.Leader())
		watchEvents(ch, "queue.*")
		survivors := c.Followers()
		c.Leader().Kill()
		_, ch = c.dial(c.LeaderOf(survivors...))
		w := watchEvents(ch)
		ch.Conn.Channel(2).Declare(&amqp091.QueueDeclare{Queue: "q", Arguments: amqptest.Table(t, amqp091.Map{"x-expires": int32(50)})})
		w.expect("queue.created", amqp091.Map{"name": "q", "vhost": "/"})
		w.expect("queue.deleted", amqp091.Map{"name": "q", "user_who_performed_action": "rmq-internal"})
		c.AwaitConvergence()
	})
}

func TestUnwantedEventsWriteNoLogEntry(t *testing.T) {
	quiet := func(c *server.Config) {
		c.Broker.AuditEvery = time.Hour
		relayed(c) // a resumable connection would write its record
	}
	withCluster(t, quiet, func(t *testing.T, c *testCluster) {
		_, ch := c.dial(c.Leader())
		watchEvents(ch, "queue.*", "#")
		ch.Conn.Channel(2).Call(&amqp091.QueueUnbind{Queue: "events", Exchange: fsm.EventExchange, RoutingKey: "#"})
		advance(5 * time.Second)
		before, _ := c.Leader().Machine().Hash()
		conn, _ := c.dial(c.Leader())
		conn.Close()
		advance(time.Second)
		if after, _ := c.Leader().Machine().Hash(); after != before {
			t.Errorf("a connection caused %d log entries, want none", after-before)
		}
	})
}

// During a follower's alarm, only the event about the alarm is published. The others follow it.
func TestEventsWaitDuringAnAlarm(t *testing.T) {
	used := map[string]*atomic.Uint64{"n1": {}, "n2": {}, "n3": {}}
	withCluster(t, func(c *server.Config) {
		c.Broker.Watermarks = broker.Watermarks{MemoryUsed: used[c.Cluster.NodeID].Load, MaxMemory: 1000}
	}, func(t *testing.T, c *testCluster) {
		conn, ch := c.dial(c.Leader())
		w, follower := watchEvents(ch, "alarm.*", "queue.created"), c.Followers()[0].ID
		alarm := amqp091.Map{"node": "warren@" + follower, "source": "memory"}
		used[follower].Store(2000)
		w.expect("alarm.set", alarm)
		conn.Channel(2).Queue("q")
		w.Nothing(5 * time.Second)
		used[follower].Store(0)
		w.expect("alarm.cleared", alarm)
		w.expect("queue.created", amqp091.Map{"name": "q"})
	})
}

func TestEventExchangeIsProtected(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Call(&amqp091.ExchangeDeclare{Exchange: fsm.EventExchange, Type: "topic", Durable: true, Internal: true})
		ch.Refused(&amqp091.ExchangeDelete{Exchange: fsm.EventExchange}, amqp091.AccessRefused,
			"deletion of system exchange 'amq.rabbitmq.event' in vhost '/' not allowed")
		ch.Put(fsm.EventExchange, "queue.created", "")
		ch.ExpectClose(amqp091.AccessRefused, amqp091.BasicPublishID,
			"cannot publish to internal exchange 'amq.rabbitmq.event' in vhost '/'")
	})
}
