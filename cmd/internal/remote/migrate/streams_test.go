package migrate

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

var streamType = amqp.Table{"x-queue-type": "stream"}

// awaitStreams waits for the feature level of streams.
func (n *node) awaitStreams() {
	path := adminapi.Path("queues", "/", "probe")
	await(n.t, "the feature level that streams need", func() bool {
		return n.api.Do(n.t.Context(), http.MethodPut, path, []byte(`{"durable": true, "arguments": {"x-queue-type": "stream"}}`), nil) == nil
	})
	must(n.t, n.api.Do(n.t.Context(), http.MethodDelete, path, nil, nil))
}

func startStreamPair(t *testing.T) (from, to *node, o Options) {
	from, to, o = startPair(t)
	from.awaitStreams()
	to.awaitStreams()
	return from, to, o
}

// stream lists the messages of a stream in the vhost "/" as OFFSET=ID.
func (n *node) stream(name string) string {
	n.t.Helper()
	ch := n.channel("/")
	must(n.t, ch.Qos(1000, 0, false))
	deliveries, err := ch.Consume(name, "", false, false, false, false, amqp.Table{offsetHeader: "first"})
	must(n.t, err)
	var list []string
	for range n.messages(name) {
		d := <-deliveries
		list = append(list, fmt.Sprint(d.Headers[offsetHeader], "=", d.MessageId))
	}
	must(n.t, ch.Close())
	return strings.Join(list, " ")
}

func (n *node) wantStream(name, want string) {
	n.t.Helper()
	if got := n.stream(name); got != want {
		n.t.Errorf("stream %s holds %s, want %s", name, got, want)
	}
}

func wantCopied(t *testing.T, o Options, messages int) (Plan, *Result) {
	t.Helper()
	plan, result := migrate(t, o)
	if n := int64(messages); plan.Messages != n || result.Moved != n || result.Left != 0 || !result.Complete {
		t.Errorf("planned %d messages, want %d, with the result %+v", plan.Messages, n, result)
	}
	return plan, result
}

func TestStreamsAreCopiedOnceWithTheirOffsets(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 100, amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": 2000})
	from.fill("empty", 0, streamType)
	before, retained := from.stream("log"), from.messages("log")
	if strings.HasPrefix(before, "0=") {
		t.Fatal("retention has removed nothing")
	}
	plan, result := wantCopied(t, o, retained)
	wantFinding(t, plan.Differences, "Streams are copied", `"empty"`)
	wantFinding(t, plan.Differences, "Size limits of streams", `"log"`)
	if len(result.Warnings) > 0 || len(result.Queues) != 1 || !result.Queues[0].Stream || len(to.shovels()) > 0 {
		t.Errorf("got the result %+v and the shovels %s", result, to.shovels())
	}
	from.wantStream("log", before)
	to.wantStream("log", before)

	wantCopied(t, o, 0)
	publish(t, from.channel("/"), "", "log", 2, nil)
	wantCopied(t, o, 2)
	to.wantStream("log", from.stream("log"))

	publish(t, from.channel("/"), "", "log", 100, nil)
	plan, result = migrate(t, o)
	if n := int64(from.messages("log")); result.Moved != n || result.Missing != 100-n || result.Complete {
		t.Errorf("the source retains %d of 100 new messages, and the result is %+v", n, result)
	}
	wantFinding(t, plan.Differences, "retention has passed", `"log"`)
	wantFinding(t, result.Warnings, "retention has passed", `"log"`)
}

func TestStreamWithGapsIsCopiedCompletely(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 2, streamType)
	from.fill("other", 10, streamType)
	from.put(`{"value": {"src-uri": "amqp://", "src-queue": "other", "src-consumer-args": {"x-stream-offset": 8},
		"dest-uri": "amqp://", "dest-queue": "log", "dest-keep-route": true, "dest-stream-cursor": "c"}}`,
		"parameters", "shovel", "/", "gap")
	await(t, "the messages after the gap", func() bool { return from.messages("log") == 4 })
	if _, result := migrate(t, o); !result.Complete || result.Moved != 14 {
		t.Errorf("got %+v", result)
	}
	to.wantStream("log", "0=0 1=1 8=8 9=9")
}

func TestOtherMessagesInAStreamShiftOffsets(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 3, streamType)
	to.fill("log", 2, streamType)
	plan, result := wantCopied(t, o, 3)
	wantFinding(t, plan.Differences, "higher offsets", `"log"`)
	wantFinding(t, result.Warnings, "higher offsets", `"log"`)
	publish(t, from.channel("/"), "", "log", 1, nil)
	wantCopied(t, o, 1)
	to.wantStream("log", "0=0 1=1 2=0 3=1 4=2 5=0")
}

func TestStreamsOfTwoSourcesAreBothCopied(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 3, streamType)
	wantCopied(t, o, 3)
	second := startNode(t)
	second.awaitStreams()
	second.fill("log", 2, streamType)
	address, err := ParseManagementURL(second.HTTPURL())
	must(t, err)
	o.From.Host = address.Host
	wantCopied(t, o, 2)
	to.wantStream("log", "0=0 1=1 2=2 3=0 4=1")
}

func TestFollowCopiesNewMessagesOfAStream(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 2, streamType)
	o.Follow = true
	m := prepare(t, o)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	published := false
	result, err := m.Run(ctx, &recorder{onProgress: func(p Progress) {
		switch {
		case p.Moved == 2 && p.Left == 0 && !published:
			publish(t, from.channel("/"), "", "log", 1, nil)
			published = true
		case p.Moved == 3 && p.Left == 0:
			cancel()
		}
	}})
	if err != nil || !result.Complete || result.Moved != 3 || len(result.Warnings) > 0 {
		t.Errorf("got %+v, %v", result, err)
	}
	to.wantStream("log", "0=0 1=1 2=0")
}

func TestStreamsThatCannotBeCopied(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("again", 3, streamType)
	wantCopied(t, o, 3)
	must(t, from.api.Do(t.Context(), http.MethodDelete, adminapi.Path("queues", "/", "again"), nil, nil))
	from.fill("again", 1, streamType)
	from.fill("taken", 2, streamType)
	to.fill("taken", 0, nil)
	_, result := migrate(t, o)
	wantLeft(t, result, "again", 1, "was copied up to 3")
	wantLeft(t, result, "taken", 2, "is not a stream")
	if result.Complete {
		t.Error("the migration counts as complete")
	}
}

func TestCursorsFollowTheirStream(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 10, streamType)
	offsets := map[string]string{"start": "0", "a/b": "4", "end": "10"}
	for name, offset := range offsets {
		from.put(`{"offset": `+offset+`}`, "queues", "/", "log", "cursors", name)
	}
	check := func() {
		t.Helper()
		for name, want := range offsets {
			if got := string(to.get("queues", "/", "log", "cursors", name)["offset"]); got != want {
				t.Errorf("cursor %s has the offset %q, want %s", name, got, want)
			}
		}
	}
	wantCopied(t, o, 10)
	check()

	offsets["a/b"] = "7"
	to.put(`{"offset": 7}`, "queues", "/", "log", "cursors", "a/b")
	_, result := wantCopied(t, o, 0)
	check()
	wantFinding(t, result.Warnings, "keep their offsets", `"a/b"`)
}

func TestCursorBeyondTheCopyIsLeft(t *testing.T) {
	from, to, o := startStreamPair(t)
	from.fill("log", 10, streamType)
	from.put(`{"offset": 4}`, "queues", "/", "log", "cursors", "billing")
	to.fill("log", 0, amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": 100}) // prevents the copy
	_, result := migrate(t, o)
	wantFinding(t, result.Warnings, "not copied", `"billing"`)
	if cursor := to.get("queues", "/", "log", "cursors", "billing"); cursor != nil || result.Complete {
		t.Errorf("got the cursor %s and the result %+v", cursor, result)
	}
}
