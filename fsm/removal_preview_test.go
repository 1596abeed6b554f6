package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/tables/trash"
)

func ampleTrash() TrashBounds { return TrashBounds{1 << 40, 1 << 40, 1 << 40} }

// filledQueue declares a durable queue with n messages of 100 bytes.
func (w *harness) filledQueue(name string, n int, arguments ...any) uint64 {
	w.Helper()
	r := w.one(PutQueue{Vhost: 1, Name: name, Durable: true, Arguments: encodeTable(arguments...)})
	w.is("the declaration", r.Message, "")
	w.publish(name, slices.Repeat([]string{strings.Repeat("x", 100)}, n)...)
	return r.Queue
}

func (w *harness) messagesInTrash(bounds TrashBounds) uint64 {
	for _, c := range w.TrashExcess(0, bounds) {
		w.one(c)
	}
	return w.TrashTotals().Messages
}

func TestPreviewOfADeletionAgreesWithTheTrash(t *testing.T) {
	for _, c := range []struct {
		name           string
		level          uint16
		arguments      []any
		stored, memory uint64
		cause          string
	}{
		{"queue", feature.Max, nil, 1 << 20, 1 << 20, ""},
		{"stream", feature.Max, []any{"x-queue-type", "stream"}, 1 << 20, 1 << 20, ""},
		{"stream at level 28", feature.Trash, []any{"x-queue-type", "stream"}, 1 << 20, 1 << 20, "at feature level 28"},
		{"little disk space", feature.Max, nil, 5000, 1 << 20, "would exceed its limits"},
		{"little memory", feature.Max, nil, 1 << 20, 1000, "would exceed its limits"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newHarnessAt(t, c.level)
			w.filledQueue("q", 100, c.arguments...)
			bounds := func() TrashBounds { return TrashBounds{c.stored, 1 << 20, c.memory} }
			p := w.PreviewRemoval(1, DeleteQueues, []RemovalTarget{{Name: "q"}, {Name: "missing"}}, bounds)
			w.is("the messages", p.Messages, uint64(100))
			if losses := strings.Join(p.Losses, "\n"); !strings.HasSuffix(losses, c.cause) || (losses == "") != (c.cause == "") {
				t.Errorf("got the losses %q, want the cause %q", losses, c.cause)
			}
			w.one(DeleteQueue{Vhost: 1, Name: "q"})
			w.is("the messages in the trash", w.messagesInTrash(bounds()), p.Messages-p.Final)
		})
	}
}

func TestPreviewCountsThePurgesBeyondTheNumberOfEntries(t *testing.T) {
	w := newHarnessAt(t, feature.Max)
	var targets []RemovalTarget
	var purges []Command
	for i := range trash.MaxEntries + 5 {
		name := fmt.Sprint("q", i)
		purges = append(purges, Purge{Queue: w.filledQueue(name, 1)})
		targets = append(targets, RemovalTarget{Name: name, Ready: 1})
	}
	p := w.PreviewRemoval(1, PurgeQueues, targets, ampleTrash)
	w.is("the final messages", p.Final, uint64(5))
	w.do(purges...)
	w.is("the messages in the trash", w.TrashTotals().Messages, p.Messages-p.Final)
}

func TestPreviewOfAPolicyCountsWhatItEvicts(t *testing.T) {
	const day = 24 * 60 * 60 * 1000
	stream := []any{"x-queue-type", "stream"}
	for _, c := range []struct {
		arguments, keys []any
		want            string
	}{
		{nil, []any{"max-length", int32(100)}, ""},
		{nil, []any{"max-length", int32(60)}, `this moves 40 messages from queue "q" to the trash`},
		{nil, []any{"max-length-bytes", int32(2500)}, `this moves about 75 messages from queue "q" to the trash`},
		{nil, []any{"max-length", int32(60), "overflow", "reject-publish"}, ""},
		{nil, []any{"message-ttl", int32(1)}, ""},
		{nil, []any{"expires", int32(day)}, `this expires unused queues, and then moves 100 messages from queue "q" to the trash`},
		{[]any{"x-expires", int32(day)}, []any{"expires", int32(2 * day)}, ""},
		{stream, []any{"expires", int32(day)}, ""},
		{[]any{"x-dead-letter-exchange", "x"}, []any{"max-length", int32(99)}, `this dead-letters 1 message from queue "q"`},
		{stream, []any{"max-age", "1h"}, `this moves 100 messages from queue "q" to the trash`},
		{stream, []any{"max-age", "2D"}, ""},
		{stream, []any{"max-length-bytes", int32(1)}, `this moves about 99 messages from queue "q" to the trash`},
		{stream, []any{"max-length-bytes", int32(1 << 20)}, ""},
	} {
		w := newHarnessAt(t, feature.Max)
		w.filledQueue("q", 100, c.arguments...)
		effects, r := w.PreviewPolicy(1, PutPolicy{Name: "p", ApplyTo: "all", Definition: encodeTable(c.keys...)})
		w.is("the refusal", r.Message, "")
		p := w.PreviewPolicyLosses(effects, stateOf(w.Machine).clock+day, ampleTrash)
		w.is(fmt.Sprint("the losses of ", c.keys), strings.Join(p.Losses, "\n"), c.want)
	}
}
