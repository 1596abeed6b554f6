package watchdog

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

type hangingStore struct {
	raft.LogStore
	release chan struct{}
	err     error
}

func (h *hangingStore) StoreLogs([]*raft.Log) error { <-h.release; return h.err }

func TestRule19HangFiresOnceAndFailsLaterCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fired := make(chan error, 2)
		w := New(Options{OnFailure: func(err error) { fired <- err }})
		h := &hangingStore{LogStore: raft.NewInmemStore(), release: make(chan struct{})}
		log, stable := w.Log(h), w.Stable(raft.NewInmemStore())
		if _, err := stable.Get([]byte("x")); err == nil || w.Err() != nil {
			t.Errorf("missing key: got error %v and watchdog failure %v, want only an error", err, w.Err())
		}
		start, result := time.Now(), make(chan error)
		go func() { result <- log.StoreLog(&raft.Log{Index: 1}) }()
		<-fired
		if d := time.Since(start); d < DefaultLimit || d > DefaultLimit+DefaultLimit/4 {
			t.Errorf("fired after %v, want shortly after DefaultLimit", d)
		}
		if err := stable.Set(nil, nil); err == nil {
			t.Error("a call succeeded after the failure")
		}
		close(h.release)
		if err := <-result; err == nil {
			t.Error("the hung call succeeded after the failure")
		}
		w.Close()
		if len(fired) > 0 {
			t.Error("OnFailure was called twice")
		}
	})
}

func TestRule19ErrorFires(t *testing.T) {
	fired := make(chan error, 1)
	w := New(Options{OnFailure: func(err error) { fired <- err }})
	defer w.Close()
	h := &hangingStore{release: make(chan struct{}), err: errors.New("broken")}
	close(h.release)
	if err := w.Log(h).StoreLog(&raft.Log{}); !errors.Is(err, h.err) {
		t.Error(err)
	}
	if err := <-fired; !errors.Is(err, h.err) {
		t.Error(err)
	}
}

// TestRule19ProcessPauseIsNotAHang simulates a paused process by not starting the watch goroutine.
func TestRule19ProcessPauseIsNotAHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &Watchdog{opt: Options{Limit: DefaultLimit}, running: map[*activeCall]struct{}{}, ticked: time.Now()}
		h := &hangingStore{release: make(chan struct{})}
		time.AfterFunc(time.Minute, func() { close(h.release) })
		if err := w.Log(h).StoreLog(&raft.Log{}); err != nil || w.Err() != nil {
			t.Errorf("a pause was reported as a disk failure: %v, %v", err, w.Err())
		}
	})
}

// slowStore is a log store that writes 16 MiB per second.
type slowStore struct {
	raft.LogStore
	stored []uint64
}

func (s *slowStore) StoreLogs(logs []*raft.Log) error {
	for _, l := range logs {
		time.Sleep(time.Second * time.Duration(len(l.Data)) / (16 << 20))
		s.stored = append(s.stored, l.Index)
	}
	return nil
}

// TestRule19LargeBatchIsNotAHang stores the largest batch that Raft sends to a lagging follower on
// a slow disk.
func TestRule19LargeBatchIsNotAHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{})
		defer w.Close()
		var logs []*raft.Log
		for i := range 64 {
			logs = append(logs, &raft.Log{Index: uint64(i), Data: make([]byte, 1<<20)})
		}
		s := &slowStore{}
		if err := w.Log(s).StoreLogs(logs); err != nil {
			t.Fatal(err)
		}
		for i, index := range s.stored {
			if index != uint64(i) {
				t.Fatalf("entries were stored out of order: %v", s.stored)
			}
		}
		if len(s.stored) != len(logs) {
			t.Fatalf("stored %d entries, want %d", len(s.stored), len(logs))
		}
	})
}

// A long limit must not make a pause of the process look like a stall.
func TestRule19OldestExcludesPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opt := Options{Limit: time.Minute}
		running := New(opt)
		defer running.Close()
		paused := &Watchdog{opt: opt, running: map[*activeCall]struct{}{}, ticked: time.Now()}
		h := &hangingStore{release: make(chan struct{})}
		defer close(h.release)
		for _, w := range []*Watchdog{running, paused} {
			go func() { _ = w.Log(h).StoreLog(&raft.Log{}) }()
		}
		<-time.After(10 * time.Second)
		if op, d := running.Oldest(); op != "StoreLogs" || d != 10*time.Second {
			t.Errorf("got %s for %v, want StoreLogs for 10s", op, d)
		}
		if _, d := paused.Oldest(); d > 2*maxInterval {
			t.Errorf("%v of a pause were charged to the disk", d)
		}
	})
}

// Raft's metrics goroutine outlives Shutdown, and may read from a store that is already closed.
func TestFailureAfterCloseStartsNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{OnFailure: func(err error) { t.Errorf("OnFailure was called after Close: %v", err) }})
		w.Close()
		if err := w.Do("read", func() error { return errors.New("closed") }); err == nil {
			t.Error("the call did not return its error")
		}
	})
}
