package management_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// field report 21: autoscalers read the rates of a queue.
func TestRatesFollowTheTraffic(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		ch.Bind(ch.Queue("q"), ch.Exchange("x", "fanout"), "", nil)
		ch.Bind(ch.Queue("backlog"), "x", "", nil)
		o.get("queues/%2F/q").expect("!message_stats messages_details.rate=0 consumer_capacity=0")
		ch.Consume("q", "c")
		flow := func() {
			ch.Put("x", "", "one")
			ch.Put("x", "", "two")
			ch.Deliver()
			ch.Ack(ch.Deliver().Tag, true)
		}
		const all = "$.publish_details.rate~20 $.deliver_get_details.rate~20 $.ack_details.rate~20 "
		everyTenth(2*time.Second, flow)
		o.get("queues/%2F/q").expect(all + "$.publish=40")
		o.get(o.channelPath(1)).expect(all)
		o.get("exchanges/%2F/x").expect("$.publish_in_details.rate~20")

		everyTenth(18*time.Second, flow)
		o.get("queues/%2F/q").expect(all + "$.publish=400 $.deliver=400 $.ack=400 consumer_capacity=1 !idle_since")
		o.get("queues/%2F/backlog").expect("messages=400 messages_ready_details.rate~20 !$.deliver")
		o.get("exchanges/%2F/x").expect("$.publish_in=400 $.publish_out=800 $.publish_out_details.rate~40")
		o.get("channels").expect("0.$.publish=400 0.$.confirm=0 0.$.deliver_details.rate~20")
		o.get("vhosts/%2F").expect(all + "$.publish=400 messages_details.rate~20 recv_oct_details.rate>100")
		o.get("overview").expect(all + `queue_totals.messages_details.rate~20 rates_mode="basic"`)
		o.get("connections").expect("0.recv_oct>10000 0.send_oct>10000 0.recv_cnt>199 0.send_cnt>199 " +
			"0.send_pend=0 0.recv_oct_details.rate>100 0.send_oct_details.rate>100")
		o.get("queues?sort=messages_details.rate&page=1&page_size=1&columns=name,message_stats.publish").
			expect(`items=[{"message_stats":{"publish":400},"name":"q"}]`)

		stopped := time.Now()
		advance(10 * time.Second)
		const none = "$.publish=400 $.publish_details.rate=0 $.deliver_get_details.rate=0"
		o.get("overview").expect(none)
		for _, path := range []string{"queues/%2F/q", o.channelPath(1)} {
			text, _ := o.get(path).expect(none).values["idle_since"].(string)
			if since, err := time.Parse(time.RFC3339, text); err != nil || since.Sub(stopped).Abs() > 5*time.Second {
				t.Errorf("%s is idle since %q, want about %v", path, text, stopped)
			}
		}
	})
}

func TestHistories(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		ch.Queue("q")
		everyTenth(30*time.Second, func() { ch.Put("", "q", "body") })
		const query = "?lengths_age=20&lengths_incr=5&msg_rates_age=20&msg_rates_incr=10&data_rates_age=10&data_rates_incr=5"
		for path, lengths := range map[string]string{"queues/%2F/q": "", "vhosts/%2F": "", "overview": "queue_totals."} {
			d := lengths + "messages_details."
			f := o.get(path + query).expect(d + "samples.length=5 " + d + "avg_rate~10 " +
				"$.publish_details.samples.length=3 $.publish_details.avg_rate~10")
			f.expect(fmt.Sprintf("%savg~%v %[1]ssamples.1.timestamp=%.0[3]f", d, f.number(d+"samples.2.sample"),
				f.number(d+"samples.0.timestamp")-5000))
		}
		padded := o.get("queues/%2F/q?lengths_age=600&lengths_incr=5").expect("messages_details.samples.length=121")
		age := padded.number("messages_details.samples.0.timestamp") - padded.number("messages_details.sampled_since")
		if age < 25_000 || age > 45_000 {
			t.Errorf("a leader of about 30 s has samples for %v ms", age)
		}
		o.get("connections" + query).expect("0.recv_oct_details.samples.length=3 0.recv_oct_details.avg_rate>100")
		o.get("exchanges/%2F/amq.default" + query).expect("$.publish_in_details.avg_rate~10")
		o.get("queues/%2F/q?lengths_age=20").expect("!messages_details.samples")
		o.get("queues/%2F/q?lengths_age=86400&lengths_incr=60").expect("messages_details.samples.length=11")
		for _, bad := range []string{"lengths_age=-1", "msg_rates_incr=0", "data_rates_age=1e3", "lengths_age=9999999999"} {
			for _, path := range []string{"overview", "queues", "exchanges", "vhosts", "connections", "channels"} {
				o.api.Expect(http.MethodGet, "/api/"+path+"?"+bad, "", http.StatusBadRequest, "between 1 and 86400")
			}
		}
		for i := range 300 {
			ch.Queue(fmt.Sprint("many", i))
		}
		const long = "queues?lengths_age=600&lengths_incr=1"
		o.api.Expect(http.MethodGet, "/api/"+long, "", http.StatusBadRequest, "request a page")
		o.get(long + "&page=1&page_size=1").expect("items.0.messages_details.samples.length=601")
		o.get(long + "&disable_stats=true&enable_queue_totals=true").expect("0.messages=0 !0.messages_details !0.memory")
	})
}

// field report 23: the age of a backlog, and the other fields that describe one.
func TestBacklogIsDescribed(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		const path = "queues/%2F/q"
		ch := o.amqp("/").Channel(1)
		ch.Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true,
			Arguments: amqptest.Table(t, amqp091.Map{"x-single-active-consumer": true})})
		o.get(path).expect(`!head_message_timestamp single_active_consumer_tag=null members.length=3 online.length=3`)
		for i, mode := range []uint8{amqp091.Persistent, amqp091.Transient, amqp091.Persistent} {
			ch.PutWith("", "q", strings.Repeat("x", 1<<i), amqp091.Properties{DeliveryMode: mode,
				Timestamp: time.Unix(1700000000+500*int64(i), 0)})
		}
		ch.Put("", "q", "")
		ch.ExpectDepth("q", 4)
		o.get(path).expect("head_message_timestamp=1700000000 message_bytes=7 message_bytes_ready=7 memory>7 " +
			"messages_persistent=2 message_bytes_persistent=5 messages_ram=4 message_bytes_ram=7 messages_paged_out=0")

		ch.Qos(2, false)
		ch.Consume("q", "first")
		held := ch.ExpectBodies("x", "xx")
		ch.Consume("q", "second")
		advance(10 * time.Second)
		o.get(path).expect(`head_message_timestamp=1700000000 message_bytes_unacknowledged=3 message_bytes_ready=4
			messages_unacknowledged_ram=2 messages_ready_ram=2 consumer_utilisation=0 exclusive_consumer_tag=null
			single_active_consumer_tag="first" consumer_details.0.activity_status="single_active"
			consumer_details.1.activity_status="waiting"`)
		ch.Ack(held[0].Tag, false)
		third := ch.Deliver()
		o.get("queues").expect("0.head_message_timestamp=1700000500 0.messages_persistent=1")
		ch.Ack(third.Tag, true)
		ch.Deliver()
		o.get(path).expect("messages=1 !head_message_timestamp message_bytes=0")

		ch.Declare(&amqp091.QueueDeclare{Queue: "mine", Exclusive: true})
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "mine", ConsumerTag: "only", Exclusive: true})
		o.followers[1].Stop()
		advance(10 * time.Second)
		o.get("queues")
		advance(3 * time.Second)
		o.get("queues/%2F/mine").expect(`exclusive_consumer_tag="only" owner_pid_details.peer_host="192.0.2.3"
			members.length=3 online.length=2`)
	})
}

func TestDeliveryLimitIsReported(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		for name, limit := range map[string]amqp091.Map{"none": {}, "policy": {},
			"argument": {"x-delivery-limit": -1}, "policy and argument": {"x-delivery-limit": 5}} {
			limit["x-queue-type"] = "quorum"
			ch.Declare(&amqp091.QueueDeclare{Queue: name, Durable: true, Arguments: amqptest.Table(t, limit)})
		}
		o.api.Must(http.MethodPut, "/api/policies/%2F/p", `{"pattern": "^policy", "definition": {"delivery-limit": -1}}`)
		o.get("queues/%2F/none").expect(`!delivery_limit`)
		o.get("queues/%2F/policy").expect(`delivery_limit="unlimited"`)
		o.get("queues/%2F/argument").expect(`delivery_limit="unlimited"`)
		o.get("queues/%2F/policy%20and%20argument").expect(`delivery_limit=5`)
	})
}

func TestAMQPOutcomesAreCounted(t *testing.T) {
	const outcomes = `$.get=2 $.get_no_ack=1 $.get_empty=1 $.redeliver=1 $.ack=1 $.deliver=0 $.deliver_no_ack=1
		$.deliver_get=4 `
	observe(t, func(t *testing.T, o observed) {
		conn := o.amqp("/")
		ch, tx := conn.Channel(1), conn.Channel(2)
		ch.Queue("q")
		ch.Get("q", false)
		ch.Confirm()
		ch.Put("", "q", "a")
		ch.Put("", "nowhere", "dropped")
		ch.PutMandatory("", "nowhere", "returned")
		ch.Settled(1, 3)

		tx.Call(&amqp091.TxSelect{})
		tx.Put("", "q", "rolled back")
		tx.Call(&amqp091.TxRollback{})
		tx.Put("", "q", "b")
		tx.Put("", "q", "c")
		tx.Put("", "nowhere", "dropped")
		ch.Nack(ch.MustGet("q").Tag, false, true)
		ch.ExpectDepth("q", 1)
		tx.Ack(tx.MustGet("q").Tag, false)
		o.getCounted(o.channelPath(2)).expect("messages_uncommitted=3 acks_uncommitted=1 !$.publish $.ack=0")
		tx.Call(&amqp091.TxCommit{})
		o.getCounted(o.channelPath(2)).expect("messages_uncommitted=0 acks_uncommitted=0 $.publish=3 $.drop_unroutable=1 $.ack=1")
		ch.Get("q", true)
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "q", NoAck: true})
		ch.Deliver()
		o.get(o.channelPath(1)).expect("$.publish=3 $.confirm=3 $.return_unroutable=1 $.drop_unroutable=1 " +
			"messages_unconfirmed=0 $.deliver_get=3")
		o.get("queues/%2F/q").expect(outcomes + "$.publish=3")

		// The totals outlast the channels, the connection and the queue.
		ch.Put("", "nowhere", "dropped while closing")
		conn.Close()
		o.api.Must(http.MethodDelete, "/api/queues/%2F/q", "")
		const totals = outcomes + "$.publish=7 $.return_unroutable=1 $.drop_unroutable=3 "
		o.getCounted("vhosts/%2F").expect(totals + "recv_oct>500")
		o.api.Must(http.MethodPut, "/api/queues/%2F/q", "")
		o.api.Must(http.MethodPut, "/api/queues/%2F/q", "")
		o.get("queues/%2F/q").expect("!message_stats")
		o.get("overview").expect(totals + strings.ReplaceAll(`*connection_created=1 *connection_closed=1
			*channel_created=2 *channel_closed=2 *queue_declared=3 *queue_created=2 *queue_deleted=1
			*queue_created_details.rate>0`, "*", "churn_rates."))
	})
}

func TestNativeOutcomesAreCounted(t *testing.T) {
	// The Go client sends the acknowledgements of AutoAck itself.
	const outcomes = "$.get=3 $.get_empty=1 $.redeliver=1 $.ack=3 $.deliver=1 $.deliver_get=4 "
	observe(t, func(t *testing.T, o observed) {
		ctx := t.Context()
		conn, err := client.Dial(ctx, []string{o.followers[0].NativeAddr()}, client.WithDialer(o.Dialer("192.0.2.4")),
			client.WithCredentials(webtest.Root, webtest.Password))
		o.check(err)
		defer conn.Close(ctx)
		ch, err := conn.Channel(ctx)
		o.check(err)
		o.api.Must(http.MethodPut, "/api/queues/%2F/q", "")
		get := func(autoAck bool) *client.Delivery {
			d, err := ch.Get(ctx, "q", autoAck)
			o.check(err)
			return d
		}
		get(false)
		for _, key := range []string{"q", "q", "nowhere"} {
			_, err = ch.Publish(ctx, "", key, client.Message{AllowUnroutable: true})
			o.check(err)
		}
		if _, err = ch.Publish(ctx, "", "nowhere", client.Message{Mandatory: true}); err == nil {
			t.Error("a mandatory message was not returned")
		}
		o.check(get(false).Nack(ctx, true))
		tx := ch.Tx()
		tx.Ack(get(false))
		tx.Publish("", "q", client.Message{})
		_, err = tx.Commit(ctx)
		o.check(err)
		get(true)
		consumer, err := ch.Consume(ctx, "q", client.ConsumeOptions{AutoAck: true})
		o.check(err)
		<-consumer.Deliveries()

		o.get("queues/%2F/q").expect(outcomes + "$.publish=3")
		const all = outcomes + "$.publish=5 $.confirm=4 $.return_unroutable=1 $.drop_unroutable=1 "
		o.get("overview").expect(all)
		o.get(o.channelPath(int(o.get("channels").number("1.number")))).expect(all + "messages_unconfirmed=0")
		o.get("connections").expect("0.recv_oct>100 0.send_oct>100")
	})
}

func TestUnconfirmedPublishesAreCounted(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		ch.Queue("q")
		o.api.Must(http.MethodPut, "/api/vhost-limits/%2F/max-publish-rate", `{"value":1}`)
		ch.Confirm()
		for range 10 {
			ch.Put("", "q", "body")
		}
		path := o.channelPath(1)
		f := o.getCounted(path).expect(`$.publish=10 messages_unconfirmed>4 state="flow"`)
		f.expect(fmt.Sprint("$.confirm=", 10-f.number("messages_unconfirmed")))
		advance(15 * time.Second)
		o.get(path).expect(`$.confirm=10 messages_unconfirmed=0 state="running"`)
	})
}

func TestExchangesCountEveryRoute(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		ch.BindExchange(ch.Exchange("inner", "fanout"), ch.Exchange("outer", "direct"), "key")
		ch.Bind(ch.Queue("dead"), ch.Exchange("dlx", "fanout"), "", nil)
		ch.Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true,
			Arguments: amqptest.Table(t, amqp091.Map{"x-dead-letter-exchange": "dlx"})})
		ch.Bind("q", "inner", "", nil)
		ch.Bind(ch.Queue("copy"), "outer", "key", nil)
		ch.Put("outer", "key", "now")
		ch.Put("outer", "other", "unroutable")
		ch.PutWith("outer", "key", "later", amqp091.Properties{Headers: amqp091.Map{"x-delay": int32(1000)}})
		ch.ExpectDepth("q", 1)
		o.get("exchanges/%2F/outer").expect("$.publish_in=3 $.publish_out=4")
		o.get("exchanges/%2F/dlx").expect("!message_stats")
		ch.Nack(ch.MustGet("q").Tag, false, false)
		advance(2 * time.Second)
		o.get("exchanges/%2F/outer").expect("$.publish_in=3 $.publish_out=4")
		o.get("exchanges/%2F/inner").expect("$.publish_in=2 $.publish_out=2")
		o.get("exchanges/%2F/dlx").expect("$.publish_in=1 $.publish_out=1")
		o.get("queues/%2F/dead").expect("$.publish=1")

		ch.Call(&amqp091.ExchangeDelete{Exchange: "inner"})
		o.get("exchanges/%2F/" + ch.Exchange("inner", "fanout")).expect("!message_stats")
	})
}

func TestUsersSeeOnlyTheTrafficOfTheirVhosts(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		o.api.Must(http.MethodPut, "/api/vhosts/other", "")
		o.api.Permit("other", webtest.Root, ".*", ".*", ".*")
		o.api.PutUser("viewer", "management")
		o.api.Permit("%2F", "viewer", ".*", ".*", ".*")
		for vhost, bodies := range map[string][]string{"/": {"a"}, "other": {"b", "c"}} {
			conn := o.amqp(vhost)
			ch := conn.Channel(1)
			conn.Fill(ch.Queue("q"), bodies...)
			ch.ConsumeWith(&amqp091.BasicConsume{Queue: ch.Queue("empty"), ConsumerTag: "secret", Exclusive: true})
		}
		advance(10 * time.Second)
		viewer := observed{o.world, o.relayed.As("viewer")}
		viewer.get("overview?lengths_age=5&lengths_incr=5").expect("message_stats={} churn_rates={} " +
			"queue_totals.messages=1 queue_totals.messages_details.samples.0.sample=1")
		viewer.get("vhosts").expect("length=1 0.$.publish=1")
		viewer.get("queues/%2F/empty").expect("consumers=1 exclusive_consumer_tag=null")

		o.api.Must(http.MethodDelete, "/api/vhosts/other", "")
		advance(15 * time.Second)
		o.get("overview").expect("$.publish=3 $.confirm=3 queue_totals.messages=1")
		o.api.Must(http.MethodPut, "/api/vhosts/other", "")
		o.get("vhosts/other").expect("!message_stats recv_oct=0")
	})
}

func TestNoRateSpikesUnderANewLeader(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		conn := o.amqp("/")
		conn.Fill(conn.Channel(1).Queue("q"), strings.Fields(strings.Repeat("body ", 100))...)
		o.leader.Stop()
		o.Await("another leader", func() bool { return o.api.Do(http.MethodGet, "/api/overview", "").Status == http.StatusOK })
		for range 6 {
			o.get("queues/%2F/q").expect("messages=100 messages_details.rate=0 $.publish=100 $.publish_details.rate=0")
			o.get("exchanges/%2F/amq.default").expect("$.publish_in_details.rate=0")
			o.get("overview").expect("queue_totals.messages_details.rate=0 churn_rates.queue_created_details.rate=0")
			advance(2 * time.Second)
		}
	})
}
