package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// appendOf returns a command with one entry for each body, from an ID on. "a+b" is a sub-batch.
func appendOf(stream uint64, publisher string, id uint64, bodies ...string) *AppendToStream {
	c := &AppendToStream{Queue: stream, Publisher: publisher}
	for i, entry := range bodies {
		messages := strings.Split(entry, "+")
		c.Entries = AppendStreamEntry(c.Entries, id+uint64(i), len(messages), nil)
		for _, m := range messages {
			c.Entries = append(binary.BigEndian.AppendUint32(c.Entries, uint32(len(m))), m...)
			c.Messages++
		}
	}
	return c
}

func (w *harness) names(stream uint64, kind StreamNameKind) (text string) {
	for _, n := range w.StreamNames(stream, kind) {
		text += fmt.Sprint(n.Name, "=", n.Value, " ")
	}
	return strings.TrimSpace(text)
}

func TestAppendsAreDeduplicatedByNameAndStream(t *testing.T) {
	w, s := newStreamHarness(t)
	other := w.typedQueue("other", "stream")
	w.is("stored", w.one(appendOf(s, "p", 0, "a", "b+c")).Routed, uint32(3))
	w.reload()
	w.is("a repetition", w.one(appendOf(s, "p", 1, "x+x")).Duplicate, true)
	w.do(appendOf(s, "p", 1, "x", "d"), appendOf(s, "q", 0, "e"), appendOf(s, "", 0, "f"), appendOf(s, "", 0, "g"), appendOf(other, "p", 0, "h"))
	w.is("bodies", w.bodies(s)+"; "+w.bodies(other), "a b c d e f g; h")
	w.is("publishers", w.names(s, PublisherName), "p=2 q=0")

	afterAGap := appendOf(s, "p", 4, "x")
	afterAGap.Continues, afterAGap.Previous = true, 3
	w.wantRefusal(w.one(afterAGap), "an earlier message of publisher 'p' was not stored")
	w.is("an ordinary queue", w.one(appendOf(w.queue("queue"), "", 0, "x")).Code, NotFound)
}

func TestStreamNamesAreBoundedAndDeleted(t *testing.T) {
	w, s := newStreamHarness(t)
	empty := w.VhostSize(1).TopologyBytes
	var fill []Command
	for i := range MaxStreamNames {
		fill = append(fill, StoreOffset{Queue: s, Name: fmt.Sprint(i), Offset: 1})
	}
	w.do(fill...)
	w.wantRefusal(w.one(StoreOffset{Queue: s, Name: "more"}), "has reached the limit of 65536 offsets")
	w.is("an existing name", w.one(StoreOffset{Queue: s, Name: "7"}), Result{})
	w.is("deletion", w.one(DeleteStreamName{Queue: s, Kind: OffsetName, Name: "7"}), Result{})
	w.is("the other kind", w.one(DeleteStreamName{Queue: s, Kind: PublisherName, Name: "8"}).Code, NotFound)
	w.is("a new name", w.one(StoreOffset{Queue: s, Name: "more"}), Result{})

	w.limit("max-topology-bytes", w.VhostSize(1).TopologyBytes)
	w.wantRefusal(w.one(appendOf(s, "p", 0, "x")), "max-topology-bytes")
	w.do(DeleteQueue{Vhost: 1, Name: "s"})
	w.is("topology bytes", w.VhostSize(1).TopologyBytes <= empty, true)
	w.is("offsets", w.names(s, OffsetName), "")
}

func TestScanStreamAgreesWithRead(t *testing.T) {
	w, s := newStreamHarness(t)
	w.do(appendOf(s, "", 0, "a+b", strings.Repeat("c", 100)))
	w.publish("s", "d")
	var scan StreamScan
	must(t, w.ScanStream(s, 2, 10, 50, &scan))
	w.is("before the limit", len(scan.Messages), 1)
	must(t, w.ScanStream(s, 3, 10, 50, &scan))
	w.is("oversized", [2]int{len(scan.Messages), scan.Oversized}, [2]int{0, 102})
	must(t, w.ScanStream(s, 1, 10, 1000, &scan))
	var bodies []string
	for _, m := range scan.Messages {
		bodies = append(bodies, string(m.Body))
	}
	w.is("bodies", strings.Join(bodies, " "), w.bodies(s))
}

func FuzzAppendStoresAllOrNothing(f *testing.F) {
	f.Add(appendOf(0, "", 1, "a", "b+c").Entries, uint32(3))
	f.Fuzz(func(t *testing.T, entries []byte, messages uint32) {
		w, s := newStreamHarness(t)
		if r := w.one(&AppendToStream{Queue: s, Messages: messages, Entries: entries}); r.Code != OK {
			messages = 0
		}
		w.is("stored", w.streamInfo(s).Next-1, uint64(messages))
	})
}

// applyLast overwrites an entry that the machine has not retained, so a reference to it would show.
func TestAppendsWithLargeBodiesReleaseTheirEntry(t *testing.T) {
	s, n := newScript(feature.StreamProtocol, 3), mustOpenLogged(t, vfs.NewMem())
	must(t, n.follow(s.entries))
	stream, large := s.queues[2], strings.Repeat("x", msgstore.MinLoggedBody)
	filtered := &AppendToStream{Queue: stream, Messages: 4}
	for id, filter := range []string{"red", "red", "blue", ""} {
		filtered.Entries = AppendStreamEntry(filtered.Entries, uint64(id), 1, []byte(filter))
		filtered.Entries = append(binary.BigEndian.AppendUint32(filtered.Entries, uint32(len(large))), large...)
	}
	for _, c := range []struct {
		name     string
		command  *AppendToStream
		retained bool
	}{
		{"a new publisher", appendOf(stream, "publisher", 0, large, large+"+"+large), false},
		{"filter values", filtered, false},
		{"a small body", appendOf(stream, "", 0, large, "small", large), true},
	} {
		s.add(c.command)
		must(t, n.follow(s.entries))
		if n.retained != c.retained {
			t.Errorf("with %s, retained is %v, want %v", c.name, n.retained, c.retained)
		}
		must(t, s.check(n.Machine))
	}
	if _, found := n.StreamName(stream, PublisherName, "publisher"); !found {
		t.Error("the publisher's name is missing")
	}
	for _, when := range []string{"before", "after"} {
		var got, want StreamScan
		must(t, errors.Join(n.ScanStream(stream, 1, 100, 1<<20, &got), s.model.ScanStream(stream, 1, 100, 1<<20, &want)))
		if len(got.Messages) != 10 || !reflect.DeepEqual(got.Messages, want.Messages) {
			t.Errorf("%s a snapshot, the scan of %d messages differs from the model", when, len(got.Messages))
		}
		must(t, n.snapshot())
	}
}
