package management_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestTraceShowsPublishesThatReachNoLogEntry(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		trace := w.follow(webtest.Root, "")
		expect := func(want ...string) {
			w.t.Helper()
			trace.expect(want...)
			w.ch = followerChannel(w.t, w.Cluster, false)
		}
		w.ch.PutWith("amq.topic", "k", "", amqp091.Properties{Expiration: "soon"})
		w.ch.Put("amq.direct", "k", "")
		expect("published", "refused amq.topic: invalid expiration", "published", "dropped amq.direct: its channel")
		w.put("k", amqp091.Map{"CC": 1})
		expect("published", "refused amq.topic")
		w.ch.Put("amq.topic", "k", strings.Repeat("x", 3<<20))
		expect("published", "refused amq.topic: message size")
		w.ch.Send(&amqp091.QueueBind{Queue: "typo", Exchange: "amq.topic", NoWait: true})
		w.put("k", nil)
		expect("published", "dropped amq.topic: its channel")
		w.ch.Put("typo", "k", strings.Repeat("x", 2<<20))
		expect("published", "refused typo: the exchange does not exist")
		w.ch.Send(&amqp091.BasicPublish{Exchange: []byte("amq.topic")})
		w.ch.Send(&amqp091.TxSelect{})
		expect("published", "dropped amq.topic", "gap: the broker closed the connection (UNEXPECTED_FRAME)")

		w.ch.Pass(&amqp091.TxSelect{})
		for range 100 {
			w.put("k", nil)
		}
		w.ch.Pass(&amqp091.TxRollback{})
		trace.expect(append(slices.Repeat([]string{"published", "dropped amq.topic: its transaction"}, 16), "gap: more messages")...)
		w.put("k", nil)
		w.ch.Leave()
		expect("gap: a transaction was not committed")

		conn, err := client.Dial(w.t.Context(), []string{w.leader.NativeAddr()}, client.WithDialer(w.Dialer("client")),
			client.WithCredentials(webtest.Root, webtest.Password))
		w.check(err)
		defer conn.Close(w.t.Context())
		ch, err := conn.Channel(w.t.Context())
		w.check(err)
		_, _ = ch.Publish(w.t.Context(), "amq.topic", "k", client.Message{Expiration: "soon"})
		tx := ch.Tx()
		tx.Publish("amq.topic", "k", client.Message{Expiration: "soon"})
		_, _ = tx.Commit(w.t.Context())
		expect("published", "refused amq.topic: expiration", "gap: a commit failed")
	}, func(c *server.Config) { c.AMQP.MaxMessage = 2 << 20 })
}

func TestTraceOfRefusedHTTPPublishes(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		w.root.PutUser("ann", "monitoring")
		w.root.Permit("%2F", "ann", "", "", "^dead$")
		w.root.PutUser("stranger", "management")
		post := func(user, exchange, rest string) {
			w.relayed.As(user).Do("POST", "/api/exchanges/%2F/"+exchange+"/publish", `{"routing_key":"k","payload":"",`+rest+"}")
		}
		const valid = `"payload_encoding":"string","properties":{}`
		all, byKey := w.follow(webtest.Root, ""), w.follow(webtest.Root, "key=other")
		byID, ofAnn := w.follow(webtest.Root, "exchange=amq.default&message_id=1"), w.follow("ann", "")
		post(webtest.Root, "typo", valid)
		post("ann", "amq.topic", valid)
		post("stranger", "amq.topic", valid)
		post(webtest.Root, "amq.default", `"payload_encoding":"hex","properties":{}`)
		post(webtest.Root, "amq.topic", `"payload_encoding":"string","properties":{"user_id":"other"}`)
		all.expect("published", "refused typo: the exchange does not exist", "published", "refused amq.topic",
			"published", "refused amq.default: payload_encoding", "published", "refused amq.topic: user_id")
		byKey.expect("gap typo", "gap amq.topic", "gap amq.default: the filter cannot examine the CC keys")
		byID.expect("gap amq.default: the filter cannot examine a message (refused: payload_encoding")
		ofAnn.expect()

		w.root.Permit("%2F", "ann", "", "", `^(k|amq\.default)$`)
		post("ann", "amq.default", valid)
		ofAnn.expect("gap amq.default: a message was refused before its key was read")
	})
}

func TestTraceReportsConnectionsThatTheLeaderEnds(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		trace := w.follow(webtest.Root, "")
		w.root.Must("DELETE", "/api/connections/username/"+webtest.Root, "")
		trace.expect("gap: the broker closed the connection")
		followerChannel(w.t, w.Cluster, false)
		followerChannel(w.t, w.Cluster, false)
		w.Net.Cut(w.leader.ID, w.Followers()[0].ID)
		<-time.After(20 * time.Second)
		trace.expect("gap: the leader lost node")
	})
}
