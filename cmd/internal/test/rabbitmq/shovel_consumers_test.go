//go:build rabbitmq

package rabbitmq

import (
	"fmt"
	"net/http"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// testShovelConsumers publishes while shovels and links start and end their consumers. The faults of
// RabbitMQ 3 depend on timing, so each case uses several queues.
func testShovelConsumers(t *testing.T, rabbit *broker) {
	w := startWarren(t, 1)
	w.awaitFederation(t)
	for _, test := range []struct {
		name string
		run  func(up, down *site)
	}{
		{"single", testReplacedSingleConsumer},
		{"quorum", testReplacedQuorumConsumer},
		{"limit", testShovelThatEndsBeforeAWaitingConsumer},
		{"link", testLinkThatPausesBeforeAWaitingConsumer},
		{"workers", testLinkWhoseWorkersComeAndGo},
		{"stops", testStopsDuringABacklog},
		{"empty", testShovelOfAnEmptyAutoDeleteQueue},
		{"exchange", testShovelFromAnExchange},
		{"returns", testShovelToAnExchangeWithoutABinding},
	} {
		t.Run(test.name, func(t *testing.T) {
			vhost := "consumers-" + test.name
			rabbit.put(t, `{}`, "vhosts", vhost)
			test.run(&site{rabbit, t, vhost, rabbit.channel(t, "guest", "guest", vhost)}, newSite(t, w.broker, vhost))
		})
	}
}

func testReplacedSingleConsumer(up, down *site) {
	for i := range 9 {
		name, queueType, autoDelete := strconv.Itoa(i), "classic", i%3 == 1
		if i%3 == 2 {
			queueType = "quorum"
		}
		up.declare(name, autoDelete, amqp.Table{"x-queue-type": queueType, "x-single-active-consumer": true})
		down.shovelFrom(up, name, `"src-predeclared": true`)
		passOneByOne(up, down, name, 300)
	}
}

// testReplacedQuorumConsumer uses queues that drop a requeued message.
func testReplacedQuorumConsumer(up, down *site) {
	for i := range 60 {
		name := strconv.Itoa(i)
		up.declare(name, false, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 0})
		down.shovelFrom(up, name, `"src-predeclared": true`)
		passOneByOne(up, down, name, 20)
	}
}

// passOneByOne publishes single messages once the queue has a consumer, and expects them in order.
func passOneByOne(up, down *site, queue string, count int) {
	up.awaitConsumer(queue)
	for n := range count {
		appendNumbered(up.t, up.ch, "", queue, n, n+1)
	}
	expectIDs(up.t, down.consumeAll(queue), 0, count)
}

// manyMessages take longer to publish than a shovel or link needs to leave their queue.
const manyMessages = 5000

func testShovelThatEndsBeforeAWaitingConsumer(up, down *site) {
	const moved = 5
	for i := range 5 {
		name := strconv.Itoa(i)
		up.declare(name, false, amqp.Table{"x-single-active-consumer": true})
		down.shovelFrom(up, name, fmt.Sprintf(`"src-prefetch-count": 1, "src-delete-after": %d`, moved))
		up.awaitConsumer(name)
		waiting := up.consumeAll(name)
		for n := range manyMessages {
			up.publishID(name, n)
		}
		expectIDs(up.t, waiting, moved, manyMessages)
	}
}

// testLinkThatPausesBeforeAWaitingConsumer cancels the only consumer of a federated queue.
func testLinkThatPausesBeforeAWaitingConsumer(up, down *site) {
	t := up.t
	down.setUpstream("guest:guest", up, `"prefetch-count": 1`)
	must(t, down.ch.Qos(1, 0, false))
	for i := range 5 {
		name, single := "fed"+strconv.Itoa(i), amqp.Table{"x-queue-type": "classic", "x-single-active-consumer": true}
		up.declare(name, false, single)
		down.declare(name, false, single)
		worker, err := down.ch.Consume(name, name, false, false, false, false, nil)
		must(t, err)
		up.awaitConsumer(name)
		waiting := up.consumeAll(name)
		up.publishID(name, 0)
		expectIDs(t, worker, 0, 1) // without an acknowledgement, so the link gets no other message
		for n := 1; n < manyMessages; n++ {
			if n == manyMessages/10 {
				must(t, down.ch.Cancel(name, false))
			}
			up.publishID(name, n)
		}
		expectIDs(t, waiting, 1, manyMessages)
	}
}

// testLinkWhoseWorkersComeAndGo makes a link cancel its consumers while messages are in flight. RabbitMQ
// can then repeat or reorder those.
func testLinkWhoseWorkersComeAndGo(up, down *site) {
	const count = 1000
	t := up.t
	down.setUpstream("guest:guest", up, `"prefetch-count": 20`)
	for _, single := range []bool{false, true} {
		name := fmt.Sprint("fed-", single)
		arguments := amqp.Table{"x-queue-type": "quorum", "x-single-active-consumer": single}
		up.declare(name, false, arguments)
		down.declare(name, false, arguments)
		for n := range count {
			up.publishID(name, n)
		}
		for seen := map[string]bool{}; len(seen) < count; {
			worker, err := down.ch.Consume(name, name, true, false, false, false, nil)
			must(t, err)
			collectIDs(t, worker, seen, len(seen)+1)
			must(t, down.ch.Cancel(name, false))
			for d := range worker {
				seen[d.MessageId] = true
			}
		}
	}
}

// testStopsDuringABacklog stops shovels and a link whose sources drop a message that is requeued twice.
func testStopsDuringABacklog(up, down *site) {
	const count, stops = 10000, 5
	t, arguments := up.t, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1}
	for name, members := range map[string]string{
		"plain":  `"src-predeclared": true`,
		"polled": `"src-poll": true, "src-prefetch-count": 100`,
		"fed":    "",
	} {
		up.declare(name, false, arguments)
		appendNumbered(t, up.ch, "", name, 0, count)
		start := func() { down.shovelFrom(up, name, members) }
		definition := adminapi.Path("parameters", "shovel", down.vhost, name)
		if name == "fed" {
			down.declare(name, false, arguments)
			start = func() { down.setUpstream("guest:guest", up, `"prefetch-count": 100`) }
			definition = adminapi.Path("parameters", "federation-upstream", down.vhost, "up")
		}
		start()
		deliveries, seen := down.consumeAll(name), map[string]bool{}
		for i := range stops {
			collectIDs(t, deliveries, seen, (i+1)*count/2/stops)
			must(t, down.api.Do(t.Context(), http.MethodDelete, definition, nil, nil))
			start()
		}
		collectIDs(t, deliveries, seen, count)
	}
}

// testShovelOfAnEmptyAutoDeleteQueue expects no consumer, whose end would delete the queue.
func testShovelOfAnEmptyAutoDeleteQueue(up, down *site) {
	up.declare("q", true, nil)
	down.shovelFrom(up, "q", `"src-delete-after": "queue-length"`)
	await(up.t, "the end of the shovel", func() bool {
		err := down.api.Get(up.t.Context(), adminapi.Path("parameters", "shovel", down.vhost, "q"), nil)
		return adminapi.Status(err) == http.StatusNotFound
	})
	_, err := up.ch.QueueDeclarePassive("q", true, true, false, false, nil)
	must(up.t, err)
}

// testShovelFromAnExchange uses a login that may declare only server-named queues, in a vhost whose
// default queue type has no such names.
func testShovelFromAnExchange(up, down *site) {
	t, p := up.t, newProxy(up.t, up.broker)
	up.put(t, `{"default_queue_type": "quorum"}`, "vhosts", up.vhost)
	up.put(t, `{"password": "secret", "tags": ""}`, "users", "subscriber")
	up.put(t, `{"configure": "^amq\\.gen-", "write": "^amq\\.gen-", "read": "^amq\\.(gen-|topic)"}`,
		"permissions", up.vhost, "subscriber")
	down.declare("out", false, nil)
	down.put(t, fmt.Sprintf(`{"value": {"src-uri": "amqp://subscriber:secret@%s/%s", "src-exchange": "amq.topic",
		"src-exchange-key": "a.*", "dest-uri": "amqp:///%[2]s", "dest-queue": "out", "reconnect-delay": 2}}`,
		p.address, up.vhost), "parameters", "shovel", down.vhost, "s")
	await(t, "the shovel", func() bool {
		var status struct{ State string }
		must(t, down.api.Get(t.Context(), adminapi.Path("shovels", "vhost", down.vhost, "s"), &status))
		return status.State == "running"
	})
	p.cut()
	appendNumbered(t, up.ch, "amq.topic", "a.b", 0, 100)
	expectIDs(t, down.consumeAll("out"), 0, 100)

	must(t, down.api.Do(t.Context(), http.MethodDelete, adminapi.Path("parameters", "shovel", down.vhost, "s"), nil, nil))
	await(t, "the deletion of the queue", func() bool {
		var queues []struct{ Name string }
		must(t, up.api.Get(t.Context(), adminapi.Path("queues", up.vhost), &queues))
		return len(queues) == 0
	})
}

// testShovelToAnExchangeWithoutABinding sends messages that differ only in their properties. RabbitMQ returns
// every third until that has a binding.
func testShovelToAnExchangeWithoutABinding(rabbit, warren *site) {
	const count = 300
	t := rabbit.t
	rabbit.declare("out", false, nil)
	must(t, rabbit.ch.QueueBind("out", "", "amq.headers", false, amqp.Table{"late": false}))
	warren.declare("in", false, nil)
	for id := range count {
		must(t, warren.ch.Publish("", "in", false, false, amqp.Publishing{MessageId: strconv.Itoa(id),
			Headers: amqp.Table{"late": id%3 == 2, "another": "header"}}))
	}
	warren.put(t, fmt.Sprintf(`{"value": {"src-uri": "amqp:///%s", "src-queue": "in", "dest-uri": "amqp://%s/%s",
		"dest-exchange": "amq.headers"}}`, warren.vhost, rabbit.amqp, rabbit.vhost), "parameters", "shovel", warren.vhost, "s")
	awaitStatus := func(flow string, forwarded int) {
		await(t, "the shovel's status "+flow, func() bool {
			var status struct {
				Flow      string `json:"blocked_status"`
				Forwarded int
			}
			must(t, warren.api.Get(t.Context(), adminapi.Path("shovels", "vhost", warren.vhost, "s"), &status))
			return status.Flow == flow && status.Forwarded >= forwarded
		})
	}
	awaitStatus("flow", 2)
	must(t, rabbit.ch.QueueBind("out", "", "amq.headers", false, amqp.Table{"late": true}))
	awaitStatus("running", count)
	arrivals := map[string]int{}
	for {
		d, found, err := rabbit.ch.Get("out", true)
		must(t, err)
		if !found {
			break
		}
		arrivals[d.MessageId]++
	}
	for id := range count {
		if n := arrivals[strconv.Itoa(id)]; n != 1 {
			t.Errorf("message %d arrived %d times, want once", id, n)
		}
	}
}

func (s *site) declare(queue string, autoDelete bool, arguments amqp.Table) {
	_, err := s.ch.QueueDeclare(queue, true, autoDelete, false, false, arguments)
	must(s.t, err)
}

// shovelFrom moves a queue of another site to one of the same name, with further members of the definition.
func (s *site) shovelFrom(up *site, queue, members string) {
	s.declare(queue, false, nil)
	s.put(s.t, fmt.Sprintf(`{"value": {"src-uri": "amqp://%s/%s", "src-queue": %q, "dest-uri": "amqp:///%s",
		"dest-queue": %[3]q, %[5]s}}`, up.amqp, up.vhost, queue, s.vhost, members), "parameters", "shovel", s.vhost, queue)
}

func (s *site) awaitConsumer(queue string) {
	await(s.t, "the consumer of "+queue, func() bool {
		q, err := s.ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		must(s.t, err)
		return q.Consumers > 0
	})
}

// publishID sends a transient message, and waits for no confirm.
func (s *site) publishID(queue string, id int) {
	must(s.t, s.ch.Publish("", queue, false, false, amqp.Publishing{MessageId: strconv.Itoa(id)}))
}

// consumeAll starts a consumer without acknowledgements on a new connection.
func (s *site) consumeAll(queue string) <-chan amqp.Delivery {
	deliveries, err := s.channel(s.t, "guest", "guest", s.vhost).Consume(queue, "", true, false, false, false, nil)
	must(s.t, err)
	return deliveries
}

// collectIDs adds the IDs of deliveries to seen, until that has the given size.
func collectIDs(t *testing.T, deliveries <-chan amqp.Delivery, seen map[string]bool, size int) {
	t.Helper()
	for len(seen) < size {
		select {
		case d := <-deliveries:
			seen[d.MessageId] = true
		case <-time.After(patience):
			t.Fatalf("%d of %d messages arrived", len(seen), size)
		}
	}
}

func expectIDs(t *testing.T, deliveries <-chan amqp.Delivery, first, end int) {
	t.Helper()
	for n := first; n < end; n++ {
		select {
		case d := <-deliveries:
			if d.MessageId != strconv.Itoa(n) {
				t.Fatalf("got message %q from %q, want %d", d.MessageId, d.RoutingKey, n)
			}
		case <-time.After(patience):
			t.Fatalf("message %d did not arrive", n)
		}
	}
}
