package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/store"
)

func TestCommandIsRefusedBelowItsFeatureLevel(t *testing.T) {
	w, c := newHarnessAt(t, 1), PutUser{Name: "u"}
	w.is("check at level 1", w.CheckFeatureLevel(c).Code, PreconditionFailed)
	w.is("apply at level 1", w.one(c).Code, PreconditionFailed)
	w.do(RaiseFeatureLevel{Level: 2})
	w.is("check at level 2", w.CheckFeatureLevel(c).Code, OK)
	w.is("apply at level 2", w.one(c).Created, true)
}

func TestEveryCommandIsAllowedAtTheHighestLevel(t *testing.T) {
	w := newHarnessAt(t, MaxFeatureLevel())
	for _, c := range samples(t) {
		w.is(fmt.Sprintf("%T", c), w.CheckFeatureLevel(c), Result{})
	}
}

func (w *harness) manifest() *store.Manifest {
	w.Helper()
	var b bytes.Buffer
	if _, err := w.Export(&b); err != nil {
		w.Fatal(err)
	}
	m, err := store.ReadManifest(&b)
	must(w, err)
	return m
}

func TestFormatsFollowTheFeatureLevel(t *testing.T) {
	w := newHarness(t)
	var hashes []uint64
	for level, want := range [][2]uint16{{2, 3}, {3, 4}, {4, 5}, {5, 6}, {6, 7}, {7, 8}, {8, 9}, {9, 10}, {10, 11}, {11, 12},
		{12, 13}, {13, 14}, {14, 15}, {15, 16}, {16, 17}, {17, 18}, {18, 19}, {19, 20}, {20, 21}, {21, 22}, {22, 23}, {23, 24},
		{24, 25}, {25, 26}, {26, 27}, {27, 28}, {28, 29}, {29, 30}, {30, 31}, {31, 32}} {
		w.do(RaiseFeatureLevel{Level: uint16(level)})
		w.reload()
		w.is("level after a restore", w.FeatureLevel(), uint16(level))
		image, err := decodeImage(w.manifest().State)
		must(t, err)
		w.is("image and hash versions", [2]uint16{image.Version, image.HashVersion}, want)
		hashes = append(hashes, image.Hash)
	}
	w.is("the hash covers the level", len(slices.Compact(hashes)), feature.Max+1)
	w.do(RaiseFeatureLevel{Level: 0})
	w.is("level after an attempt to lower it", w.FeatureLevel(), MaxFeatureLevel())
}

func TestUnsupportedFeatureLevelStopsApply(t *testing.T) {
	var b Batch
	b.Begin(1, 1, 1, 0)
	for level := range MaxFeatureLevel() + 1 {
		b.Append(RaiseFeatureLevel{Level: level + 1})
	}
	if _, err := New(Options{}).Apply(1, 1, b.Finish()); !errors.Is(err, store.ErrNewerFormat) {
		t.Fatalf("got %v, want ErrNewerFormat", err)
	}
}

func TestNewerSnapshotIsRefusedAndIsNotCorruption(t *testing.T) {
	stream := func(state []byte) []byte {
		var b bytes.Buffer
		must(t, (&store.Manifest{State: state}).Write(&b))
		return b.Bytes()
	}
	newerManifest := stream(genesis().view().encode())
	newerManifest[7] = 3
	newerLevel := image{Version: 3, sections: sections{v3: sectionV3{FeatureLevel: MaxFeatureLevel() + 1}}}
	for name, b := range map[string][]byte{
		"manifest":                  newerManifest,
		"image with another layout": stream([]byte{0x92, 99, 0xc0}),
		"feature level":             stream(newerLevel.encode()),
	} {
		var fatal error
		m := New(Options{OnFatal: func(err error) { fatal = err }})
		err := m.FSM().Restore(io.NopCloser(bytes.NewReader(b)))
		if !errors.Is(err, store.ErrNewerFormat) || Unreadable(err) || fatal == nil {
			t.Errorf("%s: error %v, unreadable %t, fatal %v", name, err, Unreadable(err), fatal)
		}
	}

	corrupt := io.MultiReader(bytes.NewReader(newerManifest), iotest.ErrReader(errors.New("bad checksum")))
	if err := New(Options{}).FSM().Restore(io.NopCloser(corrupt)); !Unreadable(err) {
		t.Errorf("a corrupt version byte: got %v, want corruption", err)
	}
}

func TestRedeclareRenewsAQuorumQueueFromLevel1(t *testing.T) {
	for level, since := range []int64{1000, 1400} {
		w := newHarness(t)
		declare := PutQueue{Vhost: 1, Name: "q", Durable: true,
			Arguments: encodeTable("x-queue-type", "quorum", "x-expires", int32(500))}
		q := w.do(declare, RaiseFeatureLevel{Level: uint16(level)})[0].Queue
		w.now = 1400
		w.do(declare)
		w.is("unused", w.UnusedQueues(5000, 1), []UnusedQueue{{q, since}})
	}
}
