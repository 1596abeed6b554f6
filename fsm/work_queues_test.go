package fsm

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestPauseIsReplicatedState(t *testing.T) {
	w := newHarnessAt(t, LevelWorkQueues)
	q, stream := w.queue("q"), w.typedQueue("s", "stream")
	w.do(PutPolicy{Vhost: 1, Name: "p", ApplyTo: "all", Definition: encodeTable("delivery-rate", "1/s")})
	w.wantRefusal(w.one(PauseQueue{Queue: stream, Paused: true}), "it is a stream")
	w.is("a stream's rules", w.DeliveryRules(stream), DeliveryRules{})
	_, running := w.Hash()
	w.do(PauseQueue{Queue: q, Paused: true}, PauseQueue{Queue: q, Paused: true})
	_, paused := w.Hash()
	w.is("the hash covers the pause", paused != running, true)
	want := DeliveryRules{Paused: true, Interval: 1e9}
	w.reload()
	w.is("after a snapshot", w.DeliveryRules(q), want)
	restored := newHarnessAt(t, LevelWorkQueues)
	restored.do(PutVhost{Name: "v"}, DeleteVhost{Name: "v"}) // the restored queues get other numbers
	restored.restoreFrom(w, FinishRestore{})
	_, number := restored.restoredQueue("q")
	restored.is("after a restore", restored.DeliveryRules(number), want)
}

func TestGroupsAndLengthLimitsPrecedeFairKey(t *testing.T) {
	w := newHarnessAt(t, LevelWorkQueues)
	w.do(PutPolicy{Vhost: 1, Name: "p", ApplyTo: "queues",
		Definition: encodeTable("fair-key", "k", "max-unacked-per-key", int32(1), "max-unacked", int32(5))})
	for name, arguments := range map[string][]byte{"groups": encodeTable("x-group-key", "g"),
		"limited": encodeTable("x-max-length", int32(9))} {
		q := w.one(PutQueue{Vhost: 1, Name: name, Arguments: arguments}).Queue
		w.is(name, w.DeliveryRules(q), DeliveryRules{MaxUnacked: 5, IgnoredKey: "k"})
	}
	w.is("plain", w.DeliveryRules(w.queue("q")), DeliveryRules{MaxUnacked: 5, FairKey: "k", MaxUnackedPerKey: 1})
}

func TestReadKeysReadsNoLargeBody(t *testing.T) {
	files := vfs.NewMem()
	n := mustOpenLogged(t, files)
	s := newScript(LevelWorkQueues, 1)
	sizes := []int{10, 4 << 10, 100 << 10, 3 << 20, 10}
	for i, size := range sizes {
		headers := encodeTable("k", strings.Repeat(fmt.Sprint(i), 1+i*30))
		s.add(&Publish{Vhost: 1, RoutingKey: "0", Properties: table.WithHeaders([]byte{0x10, 0, 2}, headers), Body: make([]byte, size)})
	}
	must(t, n.follow(s.entries))
	must(t, n.snapshot())
	must(t, errors.Join(n.Close(), n.log.Close()))
	n = mustOpenLogged(t, files) // no content is in memory
	defer n.Close()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	keys, next, err := n.ReadKeys(s.queues[0], 1, 100, 1<<20, "k")
	runtime.ReadMemStats(&after)
	if read := after.TotalAlloc - before.TotalAlloc; err != nil || len(keys) != len(sizes) || next != 6 || read > 64<<10 {
		t.Fatalf("got %d keys up to %d, error %v, after allocating %d bytes", len(keys), next, err, read)
	}
	for i, k := range keys {
		m, _, err := n.Get(s.queues[0], k.Sequence)
		must(t, err)
		group, _ := Grouping{"k"}.Of(&m)
		if text := strings.Repeat(fmt.Sprint(i), min(1+i*30, maxKeyText)); k.Key != group || k.Text != text || k.Size != sizes[i] {
			t.Errorf("message %d: got %+v, want the key %v, the text %q and the size %d", i+1, k, group, text, sizes[i])
		}
	}
}
