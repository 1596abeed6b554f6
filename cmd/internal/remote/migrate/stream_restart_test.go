package migrate

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// appendAll declares a stream, and publishes messages to it.
func (n *node) appendAll(stream string, messages ...amqp.Publishing) {
	n.t.Helper()
	n.fill(stream, 0, streamType)
	ch := n.channel("/")
	for _, m := range messages {
		confirm, err := ch.PublishWithDeferredConfirm("", stream, false, false, m)
		must(n.t, err)
		if !confirm.Wait() {
			n.t.Fatalf("a message for %s was refused", stream)
		}
	}
}

func (n *node) remove(path ...string) {
	n.t.Helper()
	must(n.t, n.api.Do(n.t.Context(), http.MethodDelete, adminapi.Path(path...), nil, nil))
}

func TestRestartedStreamIsRefusedAtAnyLength(t *testing.T) {
	long := strings.Repeat("\xff", 2*fingerprintBytes)
	for name, c := range map[string]struct {
		old, new amqp.Publishing
		length   int
	}{
		"as long":        {amqp.Publishing{Body: []byte("a")}, amqp.Publishing{Body: []byte("b")}, 1},
		"longer":         {amqp.Publishing{Body: []byte("a")}, amqp.Publishing{Body: []byte("b")}, 3},
		"other ID":       {amqp.Publishing{MessageId: "a\xff\xfe"}, amqp.Publishing{MessageId: "b\xff\xfe"}, 2},
		"same beginning": {amqp.Publishing{Body: []byte(long)}, amqp.Publishing{Body: []byte(long + "b")}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			from, to, o := startStreamPair(t)
			from.appendAll("log", c.old)
			wantCopied(t, o, 1)
			wantCopied(t, o, 0)
			from.remove("queues", "/", "log")
			for range c.length {
				from.appendAll("log", c.new)
			}
			_, result := migrate(t, o)
			wantLeft(t, result, "log", int64(c.length), "declared again")
			if result.Complete || to.messages("log") != 1 {
				t.Errorf("Warren has %d messages, and the result is %+v", to.messages("log"), result)
			}
			to.remove("queues", "/", "log")
			wantCopied(t, o, c.length)
		})
	}
}

func TestFollowRefusesAStreamThatRestartsBetweenScans(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 2, streamType)
	o.Follow = true
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result, err := prepare(t, o).Run(ctx, &recorder{onProgress: func(p Progress) {
		if p.Moved == 2 && p.Left == 0 && ctx.Err() == nil {
			from.remove("queues", "/", "log")
			from.appendAll("log", amqp.Publishing{MessageId: "0"}, amqp.Publishing{MessageId: "new"})
			cancel()
		}
	}})
	must(t, err)
	wantLeft(t, result, "log", 2, "declared again")
	if result.Complete {
		t.Error("the migration counts as complete")
	}
	to.wantStream("log", "0=0 1=1")
}

func TestCopyContinuesAmongOtherMessages(t *testing.T) {
	from, to, o := startStreamPair(t)
	to.fill("log", 2*searchPage, streamType)
	from.appendAll("log", amqp.Publishing{MessageId: "first"})
	wantCopied(t, o, 1)
	to.fill("log", 2*searchPage, streamType)
	from.appendAll("log", amqp.Publishing{MessageId: "second"})
	wantCopied(t, o, 1)
}

func TestCopyDoesNotContinueUnlessItCanBeCompared(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 1, streamType)
	to.put(userBody("secret", "administrator"), "users", "operator")
	var err error
	o.Warren, err = adminapi.New(adminapi.Config{URLs: []string{to.HTTPURL()}, User: "operator", Password: "secret"})
	must(t, err)
	wantCopied(t, o, 1)
	from.fill("log", 1, streamType)
	_, result := migrate(t, o)
	wantLeft(t, result, "log", 1, "read permission")
	to.put(`{"configure": "", "write": "", "read": ".*"}`, "permissions", "/", "operator")
	wantCopied(t, o, 1)
}

// Warren's own messages make up for the number of those that its retention has removed.
func TestRestartedStreamIsNoticedAfterWarrensRetention(t *testing.T) {
	for name, length := range map[string]int{"as long": 1, "longer": 2} {
		t.Run(name, func(t *testing.T) {
			from, to, o := startStreamPair(t)
			from.appendAll("log", amqp.Publishing{MessageId: "old"})
			wantCopied(t, o, 1)
			to.fill("log", 100, streamType)
			to.put(`{"pattern": "log", "apply-to": "streams", "definition": {"max-length-bytes": 2000}}`, "policies", "/", "small")
			await(t, "Warren's retention", func() bool { return to.messages("log") < 100 })
			from.remove("queues", "/", "log")
			from.fill("log", length, streamType)
			from.put(`{"pattern": "log", "apply-to": "streams", "definition": {"max-length-bytes": 2000}}`, "policies", "/", "small")
			o.Stall = time.Second
			_, result := migrate(t, o)
			if result.Complete || result.Moved != 0 {
				t.Errorf("the result is %+v", result)
			}
		})
	}
}
