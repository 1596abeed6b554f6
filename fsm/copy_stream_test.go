package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// newCopyHarness returns a machine at the level of streams, and its stream "s".
func newCopyHarness(t *testing.T) (*harness, uint64) {
	w, _ := newSettingsHarness(t)
	for level := w.FeatureLevel() + 1; level <= LevelStreams; level++ {
		w.one(RaiseFeatureLevel{Level: level})
	}
	arguments, _ := amqp091.AppendMap(nil, amqp091.Map{"x-queue-type": "stream"})
	return w, w.one(PutQueue{Vhost: 1, Name: "s", Durable: true, Arguments: arguments}).Queue
}

// copyCommand copies messages whose bodies are their sequences.
func copyCommand(from uint64, sequences ...uint64) *CopyToStream {
	c := &CopyToStream{Enqueue: Enqueue{Queue: "s"}, Sequences: sequences, Cursor: "copy", From: from}
	for _, sequence := range sequences {
		c.Messages = append(c.Messages, Publish{Vhost: 1, Body: fmt.Append(nil, sequence)})
	}
	return c
}

// copied lists a stream as SEQUENCE=BODY, followed by the position of the copy.
func copied(t *testing.T, w *harness, stream uint64) string {
	read, err := w.ReadStream(stream, 1, 100, 1<<20, nil)
	must(t, err)
	var b strings.Builder
	for _, m := range read.Messages {
		fmt.Fprintf(&b, "%d=%s ", m.Sequence, m.Body)
	}
	at, _ := w.Cursor(stream, "copy")
	return fmt.Sprint(b.String(), "next ", at.Next)
}

func TestCopyToStreamKeepsSequencesWithGaps(t *testing.T) {
	w, s := newCopyHarness(t)
	w.is("first", w.one(copyCommand(1, 500, 501, 503)).Messages, uint64(3))
	w.reload()
	w.is("second", w.one(copyCommand(504, 506, 1<<40)).Messages, uint64(2))
	w.reload()
	w.is("stream", copied(t, w, s), "500=500 501=501 503=503 506=506 1099511627776=1099511627776 next 1099511627777")
}

func TestCopyToStreamFollowsOtherMessages(t *testing.T) {
	w, s := newCopyHarness(t)
	w.one(copyCommand(1, 1))
	w.one(enqueueCommand("s", "a", "b"))
	w.one(copyCommand(2, 2, 3))
	w.is("shifted", copied(t, w, s), "1=1 2=a 3=b 4=2 5=3 next 4")
	w.one(copyCommand(4, 9))
	w.is("after a gap", copied(t, w, s), "1=1 2=a 3=b 4=2 5=3 9=9 next 10")
}

func TestCopyToStreamRefusals(t *testing.T) {
	w, s := newCopyHarness(t)
	w.queue("q")
	w.one(copyCommand(1, 1, 2))
	toQueue, unnamed, uneven := copyCommand(1, 3), copyCommand(1, 3), copyCommand(3, 3)
	toQueue.Queue, unnamed.Cursor, uneven.Sequences = "q", "", nil
	for name, c := range map[string]*CopyToStream{"repeated": copyCommand(1, 1, 2), "ahead": copyCommand(4, 4)} {
		w.is(name, w.one(c).Code, ResourceLocked)
	}
	for name, c := range map[string]*CopyToStream{"empty": copyCommand(3), "behind": copyCommand(3, 2),
		"descending": copyCommand(3, 5, 4), "huge": copyCommand(3, MaxCopiedSequence+1), "queue": toQueue,
		"unnamed": unnamed, "uneven": uneven} {
		w.is(name, w.one(c).Code, PreconditionFailed)
	}
	w.is("stream", copied(t, w, s), "1=1 2=2 next 3")
}

func TestCopyToStreamRecordsOnlyWhatItAppended(t *testing.T) {
	w, s := newCopyHarness(t)
	c := copyCommand(1, 1, 7, 8)
	c.Messages[1].Properties = make([]byte, maxPropertyBytes+1)
	w.is("result", w.one(c).Code, ContentTooLarge)
	w.one(enqueueCommand("s", "a"))
	w.is("stream", copied(t, w, s), "1=1 2=a next 2")
}

func TestCursorKeepsTheOriginOfTheLastCopiedMessage(t *testing.T) {
	w, s := newCopyHarness(t)
	withOrigins := func(c *CopyToStream, origins ...uint64) *CopyToStream {
		c.Origins = origins
		return c
	}
	origin := func() uint64 {
		w.reload()
		at, _ := w.Cursor(s, "copy")
		return at.Origin
	}
	c := withOrigins(copyCommand(1, 1, 2, 3), 11, 12, 13)
	w.is("below its level", w.CheckFeatureLevel(c).Code != OK, true)
	for level := w.FeatureLevel() + 1; level <= LevelCopyOrigins; level++ {
		w.one(RaiseFeatureLevel{Level: level})
	}
	w.one(PutCursor{Queue: s, Name: "other"})
	c.Messages[2].Properties = make([]byte, maxPropertyBytes+1)
	w.one(c)
	w.is("after a partial copy", origin(), uint64(12))
	w.is("too few origins", w.one(withOrigins(copyCommand(3, 3, 4), 13)).Code, PreconditionFailed)

	w.one(copyCommand(3, 3))
	w.is("after a copy without origins", origin(), uint64(0))
	w.one(withOrigins(copyCommand(4, 4), 14))
	w.one(PutCursor{Queue: s, Name: "copy", Next: 5})
	w.is("after a reset", origin(), uint64(0))
	w.one(withOrigins(copyCommand(5, 5), 15))
	w.one(enqueueCommand("s", "a"))
	at, _ := w.Cursor(s, "copy")
	w.one(AdvanceCursor{Queue: s, Name: "copy", Number: at.Number, Next: 7})
	w.is("after a consumer has moved it", origin(), uint64(0))
}

func TestShovelPositionLastsAsLongAsItsShovel(t *testing.T) {
	w, _ := newCopyHarness(t)
	position := func() string { value, _ := w.ShovelPosition(1, "s"); return value }
	w.is("no shovel", w.one(PutShovelPosition{Vhost: 1, Name: "s", Value: "1", Create: true}).Code, NotFound)
	w.one(PutParameter{Vhost: 1, Component: "shovel", Name: "s", Value: "{}"})
	w.one(PutShovelPosition{Vhost: 1, Name: "s", Value: "1", Create: true})
	w.one(PutShovelPosition{Vhost: 1, Name: "s", Value: "2", Create: false})
	w.one(PutParameter{Vhost: 1, Component: "shovel", Name: "s", Value: "{ }"})
	w.is("too long", w.one(PutShovelPosition{Vhost: 1, Name: "s", Value: strings.Repeat("1", 257), Create: false}).Code, PreconditionFailed)
	w.is("as a parameter", w.one(DeleteParameter{Vhost: 1, Name: "s"}).Code, NotFound)
	w.reload()
	w.is("position", position(), "2")
	w.is("listed parameters", len(w.Parameters()), 1)

	w.one(DeleteParameter{Vhost: 1, Component: "shovel", Name: "s"})
	w.one(PutParameter{Vhost: 1, Component: "shovel", Name: "s", Value: "{}"})
	w.is("from the deleted shovel", w.one(PutShovelPosition{Vhost: 1, Name: "s", Value: "3", Create: false}).Code, NotFound)
	w.reload()
	w.is("position of the new shovel", position(), "")
}
