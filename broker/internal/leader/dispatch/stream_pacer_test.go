package dispatch

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/limit/replay"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// pacedPerSecond is the rate of the replays in these tests, in messages without a body.
const pacedPerSecond = 640

// replayFixture is a stream whose replays have a low rate.
type replayFixture struct{ *fixture }

func newReplayFixture(t *testing.T, files vfs.FS) replayFixture {
	f := newFixtureOf(t, fsm.PutQueue{}, files)
	for level := range uint16(fsm.LevelStreams) {
		f.call(fsm.RaiseFeatureLevel{Level: level + 1})
	}
	queue, _ := f.env.Machine.QueueByNumber(f.call(fsm.PutQueue{Vhost: 1, Name: "stream", Durable: true,
		Arguments: amqptest.Table(t, amqp091.Map{"x-queue-type": "stream"})}).Queue)
	f.d = New(f.env, queue)
	f.env.Missed = new(atomic.Uint64)
	f.env.replays.Rate = pacedPerSecond * deliveredCost
	return replayFixture{f}
}

// publish appends messages to the stream.
func (f replayFixture) publish(n int, body []byte) {
	for range n {
		f.client.Post(&fsm.Publish{Vhost: 1, RoutingKey: "stream", Body: body})
	}
	f.check(f.client.Wait(f.t.Context()))
	f.d.Wake()
}

// countingSink counts deliveries, which must have no gaps.
type countingSink struct {
	t          testing.TB
	last, seen atomic.Uint64
}

func (s *countingSink) Writable() bool { return true }
func (s *countingSink) QueueDeleted()  {}
func (s *countingSink) Deliver(m *fsm.Message, _ time.Duration) {
	if last := s.last.Swap(m.Sequence); s.seen.Add(1) > 1 && m.Sequence != last+1 {
		s.t.Errorf("message %d follows message %d", m.Sequence, last)
	}
}

// read adds a consumer without a prefetch limit.
func (f replayFixture) read(from string) *countingSink {
	start, err := streamarg.ParsePosition(from)
	f.check(err)
	sink := &countingSink{t: f.t}
	c := &Consumer{Sink: sink, Dispatcher: f.d}
	NewWindow(new(sync.Mutex)).Add(c)
	f.check(f.d.JoinStream(f.t.Context(), c, streamarg.Options{Start: start}, f.client, func() {}))
	return sink
}

// publishElsewhere publishes an unroutable message.
func (f replayFixture) publishElsewhere() { f.call(&fsm.Publish{Vhost: 1, RoutingKey: "other"}) }

// becomeBusy lets the limits observe a publish, as a running replay would.
func (f replayFixture) becomeBusy() {
	for range 2 {
		f.publishElsewhere()
		_, published := f.env.Machine.StreamEnd(f.d.queue.Number)
		f.env.replays.Observe(published, time.Since(f.env.Began))
	}
}

// during calls publish ten times per second.
func during(d time.Duration, publish func()) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		publish()
	}
	synctest.Wait()
}

func TestReplayIsNotPacedWithoutPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReplayFixture(t, nil)
		for round := range uint64(2) { // the second replay finds publishes that are not recent
			f.publish(2000, nil)
			time.Sleep(replay.BusyTime + time.Millisecond)
			sink := f.read("first")
			synctest.Wait()
			if sink.seen.Load() != 2000*(round+1) {
				t.Fatalf("replay %d waits after %d messages", round, sink.seen.Load())
			}
		}
	})
}

func TestReplaysShareTheRateWhileClientsPublish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length, seconds = 4000, 4
		f := newReplayFixture(t, nil)
		f.publish(length, nil)
		f.becomeBusy()
		sinks := []*countingSink{f.read("first"), f.read("first")}
		during(seconds*time.Second, f.publishElsewhere)
		for _, sink := range sinks {
			const share = seconds * pacedPerSecond / 2
			paced := uint64(replaySizes.PacedCount)
			if n := sink.seen.Load(); n < share-paced || n > share+2*paced {
				t.Errorf("a replay read %d messages, want about %d", n, share)
			}
		}
		time.Sleep(replay.BusyTime + time.Second/5)
		synctest.Wait()
		for _, sink := range sinks {
			if n := sink.seen.Load(); n != length {
				t.Errorf("a replay waits after %d messages, although nobody publishes", n)
			}
		}
	})
}

func TestReadersKeepUpWithPublishersThatExceedTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length, burst = 4000, pacedPerSecond / 2 // five times the rate
		f := newReplayFixture(t, nil)
		f.publish(length, nil)
		f.becomeBusy()
		replay, live := f.read("first"), f.read("next")
		synctest.Wait()
		published := uint64(0)
		during(1200*time.Millisecond, func() {
			f.publish(burst, nil)
			published += burst
			synctest.Wait()
			if live.seen.Load() != published {
				t.Fatalf("the live reader has %d of %d messages", live.seen.Load(), published)
			}
			if n := replay.seen.Load(); published == burst && n >= length {
				t.Fatalf("the replay was not paced: it has %d messages", n)
			}
		})
		if n := replay.seen.Load(); n != length+published {
			t.Errorf("the replay has %d of %d messages", n, length+published)
		}
	})
}

func TestReplaysShareConcurrentReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = 2 * ReadAheadCount
		var slow atomic.Bool
		var reading atomic.Int64
		f := newReplayFixture(t, vfs.Hook(vfs.NewMem(), func(op vfs.Op, _ string, size int, call func(int) error) error {
			if op == vfs.OpRead && slow.Load() {
				reading.Add(1)
				time.Sleep(time.Second)
				reading.Add(-1)
			}
			return call(size)
		}))
		f.publish(length, []byte("body"))
		snapshot, err := f.env.Machine.FSM().Snapshot()
		f.check(err)
		f.check(snapshot.Persist(&fileSink{}))
		snapshot.Release()
		slow.Store(true)
		var replays []*countingSink
		for range 5 * replay.MaxReads {
			replays = append(replays, f.read("first"))
		}
		live := f.read("next")
		synctest.Wait()
		if reading.Load() != replay.MaxReads {
			t.Errorf("%d reads are in progress, want %d", reading.Load(), replay.MaxReads)
		}
		f.publish(1, nil)
		synctest.Wait()
		if live.seen.Load() != 1 {
			t.Error("a live reader waits for the replays' reads")
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		for _, sink := range replays {
			if n := sink.seen.Load(); n != length+1 {
				t.Fatalf("a replay has %d of %d messages", n, length+1)
			}
		}
		if n := f.env.replays.Readers(); n != 0 {
			t.Errorf("%d readers still count as replays", n)
		}
	})
}

func TestReplaysOfOneVhostDoNotStarveAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReplayFixture(t, nil)
		f.publish(10*pacedPerSecond, nil)
		f.becomeBusy()
		for range 100 {
			f.read("first")
		}
		queue := f.d.queue
		queue.Vhost = "other"
		f.d = New(f.env, queue)
		other := f.read("first")
		during(5*time.Second, f.publishElsewhere)
		if got, want := other.seen.Load(), uint64(5*pacedPerSecond/2); got < want*9/10 || got > want*11/10 {
			t.Errorf("the other vhost replayed %d messages, want about %d", got, want)
		}
	})
}
