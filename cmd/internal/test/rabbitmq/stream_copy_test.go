//go:build rabbitmq

package rabbitmq

import (
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// appendNumbered publishes the messages from first up to end, and waits for their confirms.
func appendNumbered(t *testing.T, ch *amqp.Channel, exchange, key string, first, end int) {
	t.Helper()
	must(t, ch.Confirm(false))
	var confirms []*amqp.DeferredConfirmation
	for n := first; n < end; n++ {
		c, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{MessageId: strconv.Itoa(n),
			DeliveryMode: amqp.Persistent, ContentType: "text/plain", Timestamp: time.Unix(1_700_000_000, 0),
			Headers: amqp.Table{"n": int64(n), "x-stream-filter-value": "all"}, Body: fmt.Appendf(nil, "%0100d", n)})
		must(t, err)
		confirms = append(confirms, c)
	}
	for _, c := range confirms {
		if !c.Wait() {
			t.Fatalf("a message for %s was refused", key)
		}
	}
}

// replayUntil reads a stream from its start to the message with the given number.
func replayUntil(t *testing.T, ch *amqp.Channel, stream string, last int) (all []amqp.Delivery) {
	t.Helper()
	must(t, ch.Qos(1000, 0, false))
	deliveries, err := ch.Consume(stream, "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	must(t, err)
	for len(all) == 0 || all[len(all)-1].MessageId != strconv.Itoa(last) {
		select {
		case d := <-deliveries:
			must(t, d.Ack(false))
			d.Acknowledger, d.ConsumerTag = nil, ""
			all = append(all, d)
		case <-time.After(patience):
			t.Fatalf("%s delivered %d messages, but not number %d", stream, len(all), last)
		}
	}
	must(t, ch.Close())
	return all
}

// length returns the number of messages in a queue, or 0 if it does not exist.
func (w *warren) length(t *testing.T, vhost, queue string) int {
	var q struct{ Messages int }
	if err := w.api.Get(t.Context(), adminapi.Path("queues", vhost, queue), &q); adminapi.Status(err) != http.StatusNotFound {
		must(t, err)
	}
	return q.Messages
}

// testStreamCopy copies streams while messages arrive, and the command and Warren's leader are killed.
func testStreamCopy(t *testing.T, rabbit *broker) {
	const vhost, backlog, total = "logs", 7000, 8000
	rabbit.put(t, `{}`, "vhosts", vhost)
	source := func() *amqp.Channel { return rabbit.channel(t, "guest", "guest", vhost) }
	ch := source()
	for name, arguments := range map[string]amqp.Table{"events": {}, "empty": {},
		"trimmed": {"x-max-length-bytes": int64(200_000), "x-stream-max-segment-size-bytes": int64(20_000)}} {
		arguments["x-queue-type"] = "stream"
		_, err := ch.QueueDeclare(name, true, false, false, false, arguments)
		must(t, err)
	}
	must(t, ch.QueueBind("events", "event.*", "amq.topic", false, nil))
	appendNumbered(t, ch, "amq.topic", "event.old", 0, backlog)
	for n := 0; n < 2000; n += 100 { // RabbitMQ removes whole segments
		appendNumbered(t, ch, "", "trimmed", n, n+100)
	}
	await(t, "RabbitMQ's retention", func() bool { return replayUntil(t, source(), "trimmed", 1999)[0].MessageId != "0" })

	w := startWarren(t, 3)
	w.put(t, `{}`, "vhosts", vhost) // without the size limit, which could remove more in Warren
	w.put(t, `{"durable": true, "arguments": {"x-queue-type": "stream"}}`, "queues", vhost, "trimmed")
	args := []string{"migrate", "--from", "http://guest:guest@" + rabbit.http, "--only-vhost", vhost, "--window", "50", "--yes"}
	awaitCopied := func(n int) {
		await(t, fmt.Sprint(n, " copied messages"), func() bool { return w.length(t, vhost, "events") >= n })
	}
	leader := w.status(t).Leader
	first := w.command(t, args...)
	must(t, first.Start())
	awaitCopied(backlog / 10)
	must(t, first.Kill())
	must(t, w.nodes.Kill(leader))
	appendNumbered(t, ch, "amq.topic", "event.new", backlog, total-1)
	began := time.Now()
	wantText(t, w.run(t, 0, args...), "the source has 0 left")
	t.Logf("the run after the failures took %v", time.Since(began).Round(time.Second))
	must(t, w.nodes.Start(leader))

	appendNumbered(t, ch, "amq.topic", "event.last", total-1, total)
	wantText(t, w.run(t, 0, args...), "To move: 1 messages in 1 queues", "moved 1 messages")
	for stream, last := range map[string]int{"events": total - 1, "trimmed": 1999} {
		want := replayUntil(t, source(), stream, last)
		got := replayUntil(t, w.channel(t, "guest", "guest", vhost), stream, last)
		if n := w.length(t, vhost, stream); n != len(got) || len(got) < len(want) || stream == "events" && n != total {
			t.Fatalf("%s has %d messages and delivers %d, want %d", stream, n, len(got), len(want))
		}
		for i, d := range got[len(got)-len(want):] { // RabbitMQ's retention may have continued
			if d.DeliveryTag = want[i].DeliveryTag; !reflect.DeepEqual(d, want[i]) {
				t.Fatalf("%s: got %+v, want %+v", stream, d, want[i])
			}
		}
	}

	// The new stream is longer than the copy of the old one.
	_, err := ch.QueueDelete("trimmed", false, false, false)
	must(t, err)
	_, err = ch.QueueDeclare("trimmed", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
	must(t, err)
	appendNumbered(t, ch, "", "trimmed", 5000, 7100)
	wantText(t, w.run(t, 1, args...), "declared again")
}

// testStreamShovels reads one of RabbitMQ's streams with ordinary shovels.
func testStreamShovels(t *testing.T, rabbit *broker) {
	rabbit.put(t, `{}`, "vhosts", "feed")
	ch, w := rabbit.channel(t, "guest", "guest", "feed"), startWarren(t, 1)
	_, err := ch.QueueDeclare("feed", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
	must(t, err)
	appendNumbered(t, ch, "", "feed", 0, 500)
	defineFrom := func(source, name, members string) {
		w.put(t, fmt.Sprintf(`{"value": {"src-uri": "amqp://%s/feed", "src-queue": %q, "dest-uri": "amqp://",
			"dest-queue": %q, %s}}`, rabbit.amqp, source, name, members), "parameters", "shovel", "/", name)
	}
	define := func(name, members string) { defineFrom("feed", name, members) }
	awaitState := func(name, state string, forwarded int) {
		await(t, "shovel "+name, func() bool {
			var status struct {
				State     string
				Forwarded int
			}
			_ = w.api.Get(t.Context(), adminapi.Path("shovels", "vhost", "/", name)+"?finished=true", &status)
			return status.State == state && status.Forwarded >= forwarded
		})
	}
	const first = `"src-consumer-args": {"x-stream-offset": "first"}`
	define("length", first+`, "src-prefetch-count": 7, "src-delete-after": "queue-length"`)
	define("count", first+`, "src-prefetch-count": 7, "src-delete-after": 30`)
	define("whole", `"src-delete-after": "queue-length"`)
	define("all", first)
	define("plain", `"ack-mode": "no-ack"`)
	awaitState("length", "finished", 500)
	awaitState("count", "finished", 30)
	awaitState("whole", "finished", 500)
	awaitState("all", "running", 500)
	awaitState("plain", "running", 0)
	appendNumbered(t, ch, "", "feed", 500, 510)
	awaitState("plain", "running", 10)
	awaitState("all", "running", 510)

	// These shovels have had no delivery that would show the type of their source.
	types := []string{"stream", "classic", "quorum"}
	replace := func(name, queueType string) {
		_, err := ch.QueueDelete(name, false, false, false)
		must(t, err)
		_, err = ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": queueType})
		must(t, err)
	}
	for _, name := range types {
		// RabbitMQ does not count the first messages of a stream for some seconds.
		for _, length := range []int{0, 10} {
			shovel := fmt.Sprintf("%s-%d", name, length)
			replace(shovel, name)
			appendNumbered(t, ch, "", shovel, 0, length)
			defineFrom(shovel, shovel, `"src-delete-after": "queue-length"`)
			awaitState(shovel, "finished", length)
		}
		replace(name, name)
		defineFrom(name, name, `"ack-mode": "on-confirm"`)
		awaitState(name, "running", 0)
	}

	node := w.status(t).Leader
	must(t, w.nodes.Kill(node))
	appendNumbered(t, ch, "", "feed", 510, 520)
	for _, name := range types {
		appendNumbered(t, ch, "", name, 0, 10)
	}
	must(t, w.nodes.Start(node))
	for _, name := range types {
		awaitState(name, "running", 10)
	}
	awaitState("plain", "running", 10)
	awaitState("all", "running", 10)
	for queue, want := range map[string]int{"length": 500, "count": 30, "all": 520, "plain": 20} {
		await(t, "the messages in "+queue, func() bool { return w.length(t, "/", queue) >= want })
		if got := w.length(t, "/", queue); got != want {
			t.Errorf("%s has %d messages, want %d", queue, got, want)
		}
	}

	// The stream is declared again while Warren is down: first shorter, then longer than its predecessor.
	w.put(t, `{"durable": true, "arguments": {"x-queue-type": "stream"}}`, "queues", "/", "copy")
	define("copy", `"dest-keep-route": true, "dest-stream-cursor": "c"`)
	awaitState("copy", "running", 520)
	total := 520
	for round, length := range []int{30, 600} {
		must(t, w.nodes.Kill(node))
		for i, name := range types { // each gets the two other types in turn
			replace(name, types[(i+round+1)%len(types)])
			appendNumbered(t, ch, "", name, 0, 10)
		}
		replace("feed", "stream")
		appendNumbered(t, ch, "", "feed", total, total+length)
		total += length
		must(t, w.nodes.Start(node))
		awaitState("all", "running", length)
		awaitState("plain", "running", length)
		awaitState("copy", "terminated", 0)
		for _, name := range types {
			awaitState(name, "running", 10)
		}
		for queue, want := range map[string]int{"all": total, "plain": total - 500, "copy": 520} {
			if got := w.length(t, "/", queue); got != want {
				t.Errorf("after a new stream of %d messages, %s has %d, want %d", length, queue, got, want)
			}
		}
	}
}
