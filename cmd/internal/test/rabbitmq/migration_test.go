//go:build rabbitmq

package rabbitmq

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	queueCount = 50
	perQueue   = 2000
	total      = queueCount * perQueue
	window     = 50
	parallel   = 4
	priorities = 3
)

var vhosts = []string{"/", "shop", "a/b ü"}

// backlog is one of the queues to migrate.
type backlog struct {
	vhost, name string
	arguments   amqp.Table
}

func backlogs() (all []backlog) {
	kinds := []amqp.Table{nil, {"x-queue-type": "quorum"}, {"x-max-priority": int32(priorities)}, nil}
	for i := range queueCount {
		all = append(all, backlog{vhosts[i%len(vhosts)], fmt.Sprintf("jobs/%d #é", i), kinds[i%len(kinds)]})
	}
	return all
}

func (b backlog) key(n int) string {
	return fmt.Sprintf("%s.%d", strings.ReplaceAll(b.name, "#", ""), n)
}

func (b backlog) message(n int) amqp.Publishing {
	m := amqp.Publishing{MessageId: strconv.Itoa(n), DeliveryMode: amqp.Persistent, ContentType: "text/plain",
		ContentEncoding: "utf-8", CorrelationId: b.name, ReplyTo: "replies", Expiration: "86400000", Type: "job",
		UserId: "app", AppId: "test", Timestamp: time.Unix(1_700_000_000+int64(n), 0),
		Headers: amqp.Table{"n": int32(n), "x-delay": int32(60_000), "list": []any{"a", int64(n), true}},
		Body:    fmt.Appendf(nil, "%s %0100d", b.name, n)}
	if b.arguments["x-max-priority"] != nil {
		m.Priority = uint8(n % priorities)
	}
	return m
}

func (b backlog) fill(t *testing.T, ch *amqp.Channel) {
	must(t, ch.ExchangeDeclare("work", "topic", true, false, false, false, nil))
	_, err := ch.QueueDeclare(b.name, true, false, false, false, b.arguments)
	must(t, err)
	must(t, ch.QueueBind(b.name, strings.TrimSuffix(b.key(0), "0")+"*", "work", false, nil))
	must(t, ch.Confirm(false))
	var confirms []*amqp.DeferredConfirmation
	for n := range perQueue {
		c, err := ch.PublishWithDeferredConfirm("work", b.key(n), false, false, b.message(n))
		must(t, err)
		confirms = append(confirms, c)
	}
	for _, c := range confirms {
		if !c.Wait() {
			t.Fatalf("RabbitMQ refused a message for %s", b.name)
		}
	}
}

// verify consumes the queue, checks every message and the order of first occurrences, and returns
// the number of duplicates.
func (b backlog) verify(t *testing.T, ch *amqp.Channel) (duplicates int) {
	q, err := ch.QueueDeclare(b.name, true, false, false, false, b.arguments) // as the application would
	must(t, err)
	deliveries, err := ch.Consume(b.name, "", true, false, false, false, nil)
	must(t, err)
	var got, want []int
	seen := map[int]bool{}
	for range q.Messages {
		d := <-deliveries
		n, err := strconv.Atoi(d.MessageId)
		must(t, err)
		m := amqp.Publishing{MessageId: d.MessageId, DeliveryMode: d.DeliveryMode, ContentType: d.ContentType,
			ContentEncoding: d.ContentEncoding, CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo,
			Expiration: d.Expiration, Type: d.Type, UserId: d.UserId, AppId: d.AppId, Timestamp: d.Timestamp,
			Headers: d.Headers, Body: d.Body, Priority: d.Priority}
		if !reflect.DeepEqual(m, b.message(n)) || d.Exchange != "work" || d.RoutingKey != b.key(n) {
			t.Fatalf("%s: got %+v from %q with key %q, want %+v", b.name, m, d.Exchange, d.RoutingKey, b.message(n))
		}
		if !seen[n] {
			seen[n], got = true, append(got, n)
		}
	}
	for n := range perQueue {
		want = append(want, n)
	}
	slices.SortStableFunc(want, func(x, y int) int { return cmp.Compare(b.message(y).Priority, b.message(x).Priority) })
	if !slices.Equal(got, want) {
		t.Errorf("%s %v: %d of %d messages arrived, in the order %v", b.name, b.arguments, len(got), perQueue, got)
	}
	return q.Messages - len(got)
}

// testMigration moves 100,000 messages while the command and then Warren's leader are killed.
func testMigration(t *testing.T, rabbit *broker) {
	rabbit.put(t, `{"password": "secret of app", "tags": ""}`, "users", "app")
	for _, v := range vhosts {
		rabbit.put(t, `{}`, "vhosts", v)
		rabbit.put(t, `{"configure": ".*", "write": ".*", "read": ".*"}`, "permissions", v, "app")
	}
	for _, b := range backlogs() {
		b.fill(t, rabbit.channel(t, "app", "secret of app", b.vhost))
	}
	w := startWarren(t, 3)
	args := []string{"migrate", "--from", "http://guest:guest@" + rabbit.http, "--window", strconv.Itoa(window),
		"--parallel", strconv.Itoa(parallel)}
	for _, v := range vhosts {
		args = append(args, "--only-vhost", v)
	}
	wantText(t, w.run(t, 0, append(args, "--dry-run")...), "100000 messages in 50 queues")

	began := time.Now()
	first := w.command(t, append(args, "--yes")...)
	must(t, first.Start())
	w.awaitTransfer(t, total/5, first.Ended)
	must(t, first.Kill())

	second := w.command(t, append(args, "--yes")...)
	leader := w.status(t).Leader
	must(t, second.Start())
	w.awaitTransfer(t, total/2, second.Ended)
	must(t, w.nodes.Kill(leader))
	wantText(t, finish(t, second, 0), "An earlier run left shovels", "the source has 0 left")
	took := time.Since(began)
	must(t, w.nodes.Start(leader))
	await(t, "the restarted node", func() bool {
		return !slices.ContainsFunc(w.status(t).Members, func(m native.MemberStatus) bool {
			return m.State != native.StateLeader && m.State != native.StateFollower
		})
	})

	duplicates := 0
	for _, b := range backlogs() {
		n := b.verify(t, w.channel(t, "app", "secret of app", b.vhost))
		duplicates += n
		if n > window {
			t.Errorf("%s has %d duplicates, more than the window of %d", b.name, n, window)
		}
		q, err := rabbit.channel(t, "guest", "guest", b.vhost).QueueDeclarePassive(b.name, false, false, false, false, nil)
		if err != nil || q.Messages+q.Consumers > 0 {
			t.Errorf("the source still has %+v (%v)", q, err)
		}
	}
	if duplicates > window*parallel {
		t.Errorf("%d duplicates, but at most %d messages were in flight", duplicates, window*parallel)
	}
	var shovels []struct{ Name string }
	must(t, w.api.Get(t.Context(), adminapi.Path("parameters", "shovel"), &shovels))
	if len(shovels) > 0 {
		t.Errorf("shovels are left: %v", shovels)
	}
	t.Logf("moved %d messages in %v, with %d duplicates", total, took.Round(time.Second), duplicates)
}

// awaitTransfer waits until the cluster has some messages and a queue is partly moved.
func (w *warren) awaitTransfer(t *testing.T, messages int, ended func() bool) {
	t.Helper()
	await(t, fmt.Sprint(messages, " messages in Warren"), func() bool {
		if ended() {
			t.Fatal("the command ended before it could be disturbed")
		}
		var queues []struct{ Messages int }
		must(t, w.api.Get(t.Context(), adminapi.Path("queues")+"?columns=messages", &queues))
		sum, partial := 0, false
		for _, q := range queues {
			sum += q.Messages
			partial = partial || q.Messages > 0 && q.Messages < perQueue/2
		}
		return sum >= messages && partial
	})
}

// testSpecialQueues migrates queues that a plain consumer would destroy or cannot drain, right after
// they were filled, when RabbitMQ's statistics still show them as empty.
func testSpecialQueues(t *testing.T, rabbit *broker) {
	w := startWarren(t, 1)
	rabbit.put(t, `{"description": "needs care"}`, "vhosts", "special")
	ch := rabbit.channel(t, "guest", "guest", "special")
	for name, arguments := range map[string]amqp.Table{"auto-delete": nil, "transient": nil, "exclusive": nil,
		"held": nil, "stream": {"x-queue-type": "stream"}, "expiring": {"x-expires": int32(300_000)},
		"single": {"x-single-active-consumer": true}} {
		_, err := ch.QueueDeclare(name, name != "transient", name == "auto-delete", name == "exclusive", false, arguments)
		must(t, err)
		must(t, ch.Confirm(false))
		for range 3 {
			c, err := ch.PublishWithDeferredConfirm("", name, false, false, amqp.Publishing{})
			must(t, err)
			c.Wait()
		}
	}
	holder := rabbit.channel(t, "guest", "guest", "special")
	_, _, err := holder.Get("held", false)
	must(t, err)
	args := []string{"migrate", "--from", "http://guest:guest@" + rabbit.http, "--only-vhost", "special", "--yes"}
	output := w.run(t, 1, args...)
	t.Log(output)
	wantText(t, output, "Streams are copied", "Exclusive queues belong",
		`1 in queue "held" in vhost "special": unacknowledged`, `3 in queue "expiring"`, "moved 14 messages")

	must(t, holder.Close())
	_, err = w.channel(t, "guest", "guest", "special").Consume("expiring", "", false, false, false, false, nil)
	must(t, err)
	wantText(t, w.run(t, 1, args...), "moved 4 messages", "3 messages are left at the source")
	_, err = ch.QueueDelete("exclusive", false, false, false)
	must(t, err)
	w.run(t, 0, args...)
	_, err = ch.QueueDeclarePassive("auto-delete", false, false, false, false, nil)
	must(t, err)
	var vhost map[string]any
	must(t, w.api.Get(t.Context(), adminapi.Path("vhosts", "special"), &vhost))
	if vhost["description"] != "needs care" || vhost["delay_header"] != "delayed-exchanges" {
		t.Errorf("the vhost is %v", vhost)
	}
}
