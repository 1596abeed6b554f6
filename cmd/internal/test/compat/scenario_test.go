package compat

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// The scenario runs in two virtual hosts, before and after the last snapshot.
const (
	earlyVhost = "early"
	lateVhost  = "late"
)

const (
	hour            = int64(time.Hour / time.Millisecond)
	unfinishedBytes = 1000 // size of the upload that is left unfinished
	backlogMessages = 300  // more than one chunk of a queue's index
)

// scenario creates every kind of state in a virtual host.
var scenario = []struct {
	name  string
	write func(*session)
}{
	{"queues for QoS 0", writeQoS0},
	{"MQTT", writeMQTT},
	{"routing", writeRouting},
	{"messages", writeMessages},
	{"queue features", writeQueueFeatures},
	{"length limits", writeLengthLimits},
	{"dead letters", writeDeadLetters},
	{"timers", writeTimers},
	{"deduplication", writeDeduplication},
	{"policies and limits", writePolicies},
	{"deletions and moves", writeDeletions},
	{"transactions", writeTransactions},
	{"connection state", writeConnectionState},
	{"delivery limit of a classic queue", writeClassicDeliveryLimit},
	{"redeclared quorum queue", writeRedeclaredQuorumQueue},
	{"policy with look-ahead", writeLookaheadPolicy},
	{"users and permissions", writeUsers},
	{"adoption of the default user", writeAdoption},
	{"imported definitions", writeImported},
	{"ties of shovels", writeShovelTies},
	{"shovel from an exchange", writeExchangeShovel},
	{"shovel with a count", writeCountingShovel},
	{"federation", writeFederation},
	{"deferred messages", writeDeferred},
	{"random exchange", writeRandom},
	{"streams", writeStreams},
	{"policy for queues that matches a stream", writeStreamPolicy},
	{"many policies and a large pattern", writeLargePolicies},
	{"bodies in linked segments", writeLinkedSegments},
	{"limits on stored bytes and topology", writeVhostLimits},
}

func writeRouting(s *session) {
	for _, kind := range []string{"fanout", "topic", "headers"} {
		s.exchange(kind, kind, nil)
	}
	s.exchange("direct", "direct", table{"alternate-exchange": "amq.fanout"})
	check(s.t, s.ch.DeclareExchange(s.ctx, client.Exchange{Name: "internal", Kind: "fanout", Durable: true, Internal: true, AutoDelete: true}))
	check(s.t, s.ch.BindExchange(s.ctx, "topic", "internal", "order.#", nil))
	for _, key := range []string{"direct", "cc", "bcc"} {
		s.bind("direct", key, key, nil)
	}
	s.bind("amq.fanout", "alternate", "", nil)
	s.bind("fanout", "fanout-1", "", nil)
	s.bind("fanout", "fanout-2", "", nil)
	s.bind("topic", "topic", "order.*.paid", nil)
	s.bind("internal", "internal", "", nil)
	s.bind("headers", "headers-all", "", table{"x-match": "all", "format": "pdf", "pages": int32(2)})
	s.bind("headers", "headers-any", "", table{"x-match": "any", "format": "png", "pages": int32(2)})
	publishToAllRoutes(s, "a")
}

// routedQueues each receive one message from publishToAllRoutes.
var routedQueues = []string{"direct", "cc", "bcc", "alternate", "fanout-1", "fanout-2", "topic", "internal", "headers-all", "headers-any"}

func publishToAllRoutes(s *session, id string) {
	s.publish("direct", "direct", message(id, table{"CC": []any{"cc"}, "BCC": []any{"bcc"}}))
	s.publish("direct", "unbound", message(id, nil))
	s.publish("fanout", "", message(id, nil))
	s.publish("topic", "order.7.paid", message(id, nil))
	s.publish("topic", "invoice.7.paid", message("unroutable", nil))
	s.publish("headers", "", message(id, table{"format": "pdf", "pages": int32(2)}))
}

// largeBody returns a body above 1 MiB that compresses well, although no two of its blocks are
// equal.
func largeBody() (body []byte) {
	for block := range 70 {
		body = append(body, bytes.Repeat([]byte{byte(block)}, 16_001)...)
	}
	return body
}

func writeMessages(s *session) {
	at := time.Unix(1_700_000_000, 0)
	s.queue("bodies", nil)
	s.publish("", "bodies", client.Message{MessageID: "large", Body: largeBody()})
	s.publish("", "bodies", client.Message{MessageID: "empty"})
	s.publish("", "bodies", client.Message{MessageID: "properties", Body: []byte{0, 0xff, '\r', '\n'},
		ContentType: "application/octet-stream", ContentEncoding: "identity", Priority: 3, CorrelationID: "request-7",
		ReplyTo: "replies", Timestamp: at, Type: "order", UserID: "guest", AppID: "shop",
		Headers: table{"text": "größe", "int": int32(-7), "long": int64(1) << 40, "float": 1.5, "bool": true,
			"bytes": []byte{1, 2}, "time": at, "void": nil, "array": []any{"a", int32(1)}, "table": table{"k": "v"}}})

	s.queue("backlog", nil)
	tx := s.ch.Tx()
	for i := range backlogMessages {
		tx.Publish("", "backlog", message(fmt.Sprint(i), nil))
	}
	_, err := tx.Commit(s.ctx)
	check(s.t, err)
	s.queue("amended", nil, "a", "b", "c", "d")
}

// amend changes a queue whose messages may already be in a message file. It requeues the first
// message, acknowledges the second and publishes a new one.
func amend(s *session, id string) {
	first, second := s.get("amended"), s.get("amended")
	check(s.t, errors.Join(second.Ack(s.ctx), first.Nack(s.ctx, true)))
	s.publish("", "amended", message(id, nil))
}

func writeQueueFeatures(s *session) {
	s.queue("priority", table{"x-max-priority": 9})
	s.queue("quorum", table{"x-queue-type": "quorum"})
	for _, priority := range []uint8{1, 9, 5} {
		m := message(fmt.Sprint(priority), nil)
		m.Priority = priority
		s.publish("", "priority", m)
		s.publish("", "quorum", m)
	}
	s.queue("groups", table{"x-group-key": "group"})
	for _, id := range []string{"a1", "b1", "a2"} {
		s.publish("", "groups", message(id, table{"group": id[:1]}))
	}
	s.queue("single-active", table{"x-single-active-consumer": true, "x-consumer-timeout": hour}, "a")
	s.queue("größe/✓", table{"x-queue-type": "classic", "x-queue-mode": "lazy", "custom": "kept"}, "a")
}

// deadLetterTo declares a queue and adds the arguments that send dead letters to it.
func deadLetterTo(s *session, queue string, arguments table) table {
	s.queue(queue, nil)
	arguments["x-dead-letter-exchange"], arguments["x-dead-letter-routing-key"] = "", queue
	return arguments
}

func expectFull(s *session, queue string) {
	s.t.Helper()
	if _, err := s.ch.Publish(s.ctx, "", queue, message("refused", nil)); !errors.Is(err, client.ErrQueueFull) {
		s.t.Fatalf("publish to the full queue %s/%s: %v", s.vhost, queue, err)
	}
}

func writeLengthLimits(s *session) {
	s.queue("drop-head", deadLetterTo(s, "overflow", table{"x-max-length": 2}), "a", "b", "c")
	s.awaitIDs("overflow", "a")
	s.queue("reject-publish", table{"x-max-length-bytes": len("body of a"), "x-overflow": "reject-publish"}, "a")
	expectFull(s, "reject-publish")
	s.queue("reject-publish-dlx", deadLetterTo(s, "overflow", table{"x-max-length": 1, "x-overflow": "reject-publish-dlx"}), "a")
	expectFull(s, "reject-publish-dlx")
	s.awaitIDs("overflow", "a refused")
	s.queue("claimed", table{"x-max-length": 5}, "a", "b")
	s.get("claimed")
}

func writeDeadLetters(s *session) {
	s.queue("rejecting", deadLetterTo(s, "dead", table{}), "rejected")
	check(s.t, s.get("rejecting").Reject(s.ctx))
	s.awaitIDs("dead", "rejected")
	s.queue("short-ttl", deadLetterTo(s, "dead", table{"x-message-ttl": 1}), "expired")
	s.awaitIDs("dead", "rejected expired")
	s.queue("delivery-limit", deadLetterTo(s, "dead", table{"x-queue-type": "quorum", "x-delivery-limit": 2}), "poison")
	requeue(s, "delivery-limit", 3)
	s.awaitIDs("dead", "rejected expired poison")
	s.publish("", "delivery-limit", message("at-limit", nil))
	requeue(s, "delivery-limit", 2)

	s.exchange("unbound", "fanout", nil)
	s.queue("pending", table{"x-queue-type": "quorum", "x-dead-letter-exchange": "unbound",
		"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}, "a")
	check(s.t, s.get("pending").Reject(s.ctx))
}

func requeue(s *session, queue string, times int) {
	s.t.Helper()
	for range times {
		check(s.t, s.get(queue).Nack(s.ctx, true))
	}
}

func writeTimers(s *session) {
	s.exchange("delayed", "x-delayed-message", table{"x-delayed-type": "direct"})
	s.bind("delayed", "delayed", "key", nil)
	s.publish("delayed", "key", message("later", table{"x-delay": hour}))
	s.publish("delayed", "key", message("released", table{"x-delay": 1}))
	s.awaitIDs("delayed", "released")

	s.queue("retry", table{"x-delayed-retry-type": "all", "x-delayed-retry-min": hour,
		"x-delayed-retry-max": 4 * hour, "x-delayed-retry-multiplier": 2}, "a")
	requeue(s, "retry", 1)

	s.queue("queue-ttl", table{"x-message-ttl": hour}, "a")
	s.queue("message-ttl", nil)
	m := message("a", nil)
	m.Expiration = fmt.Sprint(hour)
	s.publish("", "message-ttl", m)

	s.queue("expires", table{"x-expires": hour}, "a")
	check(s.t, s.get("expires").Ack(s.ctx))
	s.queue("expired", table{"x-expires": 1})
	await(s.t, "the unused queue to expire", func() bool { return !s.hasQueue("expired") })
}

func writeDeduplication(s *session) {
	window := table{"x-deduplication-header": "key", "x-deduplication-window": hour, "x-deduplication-size": 10}
	s.queue("dedup-queue", window)
	s.exchange("dedup", "fanout", window)
	s.bind("dedup", "dedup-exchange", "", nil)
	publishSameKey(s, "a")
	publishSameKey(s, "duplicate")

	s.queue("producer", nil)
	for _, sequence := range []uint64{1, 2, 4, 2} {
		s.produce(sequence, fmt.Sprint(sequence))
	}
}

func publishSameKey(s *session, id string) {
	s.publish("", "dedup-queue", message(id, table{"key": "same"}))
	s.publish("dedup", "", message(id, table{"key": "same"}))
}

func writePolicies(s *session) {
	s.queue("governed", table{"x-message-ttl": hour}, "a", "b", "c", "d")
	for _, p := range []client.Policy{
		{Name: "queues", Pattern: "^governed$", ApplyTo: "queues", Priority: 2, Definition: table{"max-length": 3, "message-ttl": hour}},
		{Name: "outranked", Pattern: "^governed$", Priority: 1, Definition: table{"max-length": 1}},
		{Name: "cap", Operator: true, Pattern: "^governed$", ApplyTo: "queues", Definition: table{"max-length": 2}},
		{Name: "exchanges", Pattern: "^headers$", ApplyTo: "exchanges", Definition: table{"alternate-exchange": "amq.fanout"}},
		{Name: "deleted", Pattern: "^backlog$", Definition: table{"max-length": 1000}},
	} {
		check(s.t, s.conn.PutPolicy(s.ctx, p))
	}
	check(s.t, s.conn.DeletePolicy(s.ctx, false, "deleted"))
	s.awaitIDs("governed", "c d")

	user := s.vhost + "-user"
	for _, l := range []client.Limit{
		{Name: "max-connections", Value: 100},
		{Name: "max-queues", Value: 200},
		{Name: "max-bytes", Value: 1 << 30},
		{Name: "max-publish-rate", Value: 100_000},
		{User: user, Name: "max-connections", Value: 3},
		{User: user, Name: "max-channels", Value: 4},
		{User: user, Name: "max-publish-rate", Value: 5},
		{User: "guest", Name: "max-channels", Value: 1000},
	} {
		check(s.t, s.conn.PutLimit(s.ctx, l))
	}
	check(s.t, s.conn.DeleteLimit(s.ctx, "guest", "max-channels"))
}

func writeDeletions(s *session) {
	check(s.t, s.conn.PutVhost(s.ctx, "deleted"))
	check(s.t, s.conn.DeleteVhost(s.ctx, "deleted"))
	s.exchange("deleted", "direct", nil)
	s.bind("deleted", "deleted", "key", nil)
	s.publish("deleted", "key", message("a", nil))
	check(s.t, s.ch.Unbind(s.ctx, "deleted", "deleted", "key", nil))
	check(s.t, s.ch.DeleteExchange(s.ctx, "deleted", true))
	_, err := s.ch.DeleteQueue(s.ctx, "deleted", false, false)
	check(s.t, err)

	s.queue("purged", nil, "held", "b")
	s.get("purged")
	_, err = s.ch.Purge(s.ctx, "purged")
	check(s.t, err)

	s.queue("move-from", nil, "moved", "deleted", "kept")
	s.queue("move-to", nil)
	for _, m := range []client.Move{
		{Queue: "move-from", Limit: 1, Target: native.MoveToQueue, To: "move-to"},
		{Queue: "move-from", Limit: 1, Target: native.MoveToNowhere},
	} {
		_, err := s.conn.Move(s.ctx, m, nil)
		check(s.t, err)
	}
}

// writeTransactions rolls back one transaction and commits another. It uses AMQP, where a rollback
// discards a partly stored large message and publishes carry no producer ID.
func writeTransactions(s *session) {
	s.queue("transaction", nil, "acknowledged")
	conn, err := amqp.Dial("amqp://guest:guest@" + s.node.amqp + "/" + s.vhost)
	check(s.t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(s.t, err)
	_, err = ch.QueueDeclare("owner-gone", false, false, true, false, nil)
	check(s.t, err)
	check(s.t, ch.Tx())
	check(s.t, ch.PublishWithContext(s.ctx, "", "transaction", false, false, amqp.Publishing{Body: largeBody()}))
	check(s.t, ch.TxRollback())
	d, _, err := ch.Get("transaction", false)
	check(s.t, err)
	check(s.t, d.Ack(false))
	check(s.t, ch.PublishWithContext(s.ctx, "", "transaction", false, false,
		amqp.Publishing{MessageId: "committed", DeliveryMode: amqp.Persistent}))
	check(s.t, ch.TxCommit())
}

// writeConnectionState creates state that a restart removes.
func writeConnectionState(s *session) {
	s.declare(client.Queue{Name: "exclusive", Exclusive: true})
	s.declare(client.Queue{Name: "transient", Transient: true})
	s.queue("mixed", nil, "persistent")
	check(s.t, s.ch.DeclareExchange(s.ctx, client.Exchange{Name: "transient", Kind: "fanout", Transient: true}))
	for _, queue := range []string{"exclusive", "transient", "mixed"} {
		check(s.t, s.ch.Bind(s.ctx, "transient", queue, "", nil))
	}
	s.publish("transient", "", client.Message{MessageID: "transient", Transient: true})

	s.declare(client.Queue{Name: "auto-deleted", Durable: true, AutoDelete: true})
	check(s.t, s.consume("auto-deleted").Cancel(s.ctx))
	s.declare(client.Queue{Name: "auto-delete", Durable: true, AutoDelete: true})
	s.consume("auto-delete")

	s.raw(&native.BodyPart{Head: rawHead, Upload: 1, Total: 2 << 20, Bytes: make([]byte, unfinishedBytes)})
}

// writeClassicDeliveryLimit requeues a message past a policy's delivery limit. A classic queue
// drops the message at feature level 0 and keeps it from level 1 on.
func writeClassicDeliveryLimit(s *session) {
	check(s.t, s.conn.PutPolicy(s.ctx, client.Policy{Name: "classic", Pattern: "^classic$", ApplyTo: "queues",
		Definition: table{"delivery-limit": 1}}))
	s.queue("classic", table{"x-queue-type": "classic"}, "past-limit")
	requeue(s, "classic", 2)
	s.publish("", "classic", message("b", nil))
}

// writeRedeclaredQuorumQueue declares a quorum queue with x-expires twice, which counts as a use
// from feature level 1 on. The queue "marker" records a time between the two declarations.
func writeRedeclaredQuorumQueue(s *session) {
	for _, name := range []string{"redeclared", "marker", "redeclared"} {
		<-time.After(10 * time.Millisecond) // the log's clock counts milliseconds
		s.queue(name, table{"x-queue-type": "quorum", "x-expires": hour})
	}
}
