package linkstream_test

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
)

// noise is the source of message bodies.
var noise = func() []byte {
	b := make([]byte, 6<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}()

// traffic sends random messages, each of which starts with its index, and checks their arrival.
type traffic struct {
	from, to *peer
	sent     []message // without the index
}

func (tr *traffic) send(r *rand.Rand) {
	size := r.IntN(300)
	switch r.IntN(60) {
	case 0:
		size = stream.LargeMessage - 6 + r.IntN(5) // around the limit, with the index
	case 1, 2:
		size = r.IntN(3 * stream.LargeMessage)
	}
	m := message{uint64(r.IntN(12)), noise[r.IntN(1000):][:size]}
	split := []int{0, r.IntN(size + 1), size}[r.IntN(3)]
	tr.from.Send(m.lane, func(b []byte) []byte {
		return append(binary.BigEndian.AppendUint32(b, uint32(len(tr.sent))), m.data[:split]...)
	}, m.data[split:])
	tr.sent = append(tr.sent, m)
}

func (tr *traffic) check(t *testing.T) {
	t.Helper()
	got := tr.to.await(t, len(tr.sent))
	if len(got) != len(tr.sent) {
		t.Fatalf("received %d messages, sent %d", len(got), len(tr.sent))
	}
	next := map[uint64]int{}
	for _, m := range got {
		i := int(binary.BigEndian.Uint32(m.data))
		if m.lane != tr.sent[i].lane || !bytes.Equal(m.data[4:], tr.sent[i].data) {
			t.Fatalf("message %d changed", i)
		}
		if i < next[m.lane] {
			t.Fatalf("message %d arrived after message %d of its lane", i, next[m.lane]-1)
		}
		next[m.lane] = i + 1
	}
}

func TestMessagesArriveOnceAndInOrderAcrossBrokenConnections(t *testing.T) {
	seeds := uint64(20)
	if testenv.Sampled() {
		seeds = 2
	}
	for seed := range seeds {
		run(t, seed, func(t *testing.T, f *fixture) {
			r := rand.New(rand.NewPCG(seed, 0))
			down, up := &traffic{from: f.leader, to: f.member}, &traffic{from: f.member, to: f.leader}
			down.send(r) // before the first connection
			up.send(r)
			f.start(f.leader)
			for range 60 {
				for range r.IntN(30) {
					down.send(r)
					up.send(r)
				}
				pass(time.Duration(r.IntN(8000)) * time.Microsecond)
				hosts := []string{"leader", "member"}
				switch i := r.IntN(2); r.IntN(12) {
				case 0, 1, 2:
					f.net.Reset(hosts[i])
				case 3:
					f.net.Cut(hosts[i], hosts[1-i])
					pass(time.Duration(r.IntN(7000)) * time.Millisecond)
					f.net.Heal()
					pass(time.Second)
				}
			}
			down.check(t)
			up.check(t)
		})
	}
}

func lanesOf(messages []message) (lanes []uint64) {
	for _, m := range messages {
		lanes = append(lanes, m.lane)
	}
	return lanes
}

func TestLargeMessageDelaysOnlyItsLane(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		f.connect()
		for lane := range uint64(3) { // more than are reassembled at once
			f.leader.Send(1+lane, nil, noise)
		}
		f.leader.Send(1, nil, []byte("follower"))
		pass(3 * time.Millisecond)
		f.leader.Send(5, nil, []byte("small"))
		f.leader.Send(4, nil, nil)
		f.leader.Send(6, nil, noise[:2*stream.LargeMessage])
		got := f.member.await(t, 7)
		if want := []uint64{5, 4, 6, 1, 1, 2, 3}; !slices.Equal(lanesOf(got), want) {
			t.Fatalf("lanes in order of arrival: %v, want %v", lanesOf(got), want)
		}
		if !bytes.Equal(got[3].data, noise) || string(got[4].data) != "follower" {
			t.Fatal("lane 1 is out of order")
		}
	})
}

func TestManyLanesOfLargeMessages(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		for i := range uint64(60) {
			f.leader.Send(i%30, nil, noise[:stream.LargeMessage+1])
		}
		f.start(f.leader)
		f.member.await(t, 60)
	})
}

func TestBodyUpToLargeMessageIsCopied(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		body := bytes.Clone(noise[:stream.LargeMessage])
		f.leader.Send(1, func(b []byte) []byte { return append(b, 'x') }, body)
		clear(body)
		f.start(f.leader)
		if got := f.member.await(t, 1)[0].data; !bytes.Equal(got[1:], noise[:stream.LargeMessage]) {
			t.Fatal("the message changed with the caller's buffer")
		}
	})
}

func TestWritable(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		f.connect()
		f.partition()
		sent := 0
		for ; sent < 10; sent++ {
			f.leader.Send(uint64(10+sent), nil, noise[:2<<20])
		}
		if !f.leader.Writable() {
			t.Fatal("large messages made the stream unwritable")
		}
		for ; f.leader.Writable(); sent++ {
			f.leader.Send(2, nil, noise[:64<<10])
		}
		if small := (sent - 10) * 64 << 10; small < 13<<20 || small > 16<<20 {
			t.Fatalf("unwritable after %d bytes of small messages, want about 16 MiB", small)
		}
		pass(5 * time.Second)
		if f.leader.Writable() || f.leader.drains.Load() != 0 {
			t.Fatal("drained during a partition")
		}
		f.net.Heal()
		f.member.await(t, sent)
		if !f.leader.Writable() || f.leader.drains.Load() != 1 {
			t.Fatalf("Writable is %v after %d calls of Drained", f.leader.Writable(), f.leader.drains.Load())
		}
	})
}

func TestExchangeNeedsNoExtraWrites(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		f.member.onReceive = func(lane uint64, data []byte) error {
			f.member.Send(lane, nil, data)
			return nil
		}
		f.connect()
		f.writes.Store(0)
		for i := range 100 {
			f.leader.Send(1, nil, noise[:1000])
			f.leader.await(t, i+1)
		}
		if n := f.writes.Swap(0); n != 100 {
			t.Fatalf("100 requests took %d writes", n)
		}
		pass(time.Minute)
		if n := f.writes.Load(); n != 60 || f.dials.Load() != 1 {
			t.Fatalf("an idle minute took %d writes, and there were %d dials", n, f.dials.Load())
		}
	})
}
