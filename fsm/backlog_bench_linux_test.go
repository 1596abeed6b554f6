package fsm

import (
	"fmt"
	"math/rand/v2"
	"path"
	"runtime"
	"strconv"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// backlogSpan is the period, in ms, over which the messages of BenchmarkBacklog become due.
const backlogSpan = 2000

// BenchmarkBacklog works off 100,000 and 1,000,000 messages that are in message files, in the steps
// that the leader takes. It reports the process's CPU time per message and that of the longest
// entry. Run it with -benchtime 1x.
func BenchmarkBacklog(b *testing.B) {
	equal := func(int, int) int { return 1 }
	ascending := func(i, n int) int { return 1 + i*backlogSpan/n }
	random := func(int, int) int { return 1 + rand.IntN(backlogSpan) }
	for _, c := range []struct {
		name string
		fill func(w *applyTimer, n int)
		step func(w *applyTimer) (handled int)
	}{
		{"release-equal", fillDelayed(equal, 0), releaseStep},
		{"release-ascending", fillDelayed(ascending, 0), releaseStep},
		{"release-random", fillDelayed(random, 0), releaseStep},
		{"release-random-100-per-exchange", fillDelayed(random, 100), releaseStep},
		{"expire-equal", fillExpiring(equal, nil), expireStep},
		{"expire-random", fillExpiring(random, nil), expireStep},
		{"dead-letter-equal", fillExpiring(equal, toFanout), deadLetterStep},
		{"dead-letter-random", fillExpiring(random, toFanout), deadLetterStep},
	} {
		for _, n := range []int{100_000, 1_000_000} {
			b.Run(fmt.Sprintf("%s/%d", c.name, n), func(b *testing.B) {
				runtime.LockOSThread()
				defer runtime.UnlockOSThread()
				for range b.N {
					dir := b.TempDir()
					w := newApplyTimer(b, Options{Files: vfs.OS{}, Dir: path.Join(dir, "messages")})
					w.do(PutQueue{Vhost: 1, Name: "out"}, PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "out"})
					c.fill(w, n)
					w.writeMessageFiles(path.Join(dir, "snapshots"))
					runtime.GC()
					out, _ := w.Queue(1, "out")
					start := readCPUClock(processClock)
					w.longest = 0
					for left := n; left > 0; {
						handled := c.step(w)
						left -= handled
						if handled == 0 {
							w.now += 20
						}
						w.do(Purge{Queue: out.Number})
					}
					b.ReportMetric(0, "ns/op")
					b.ReportMetric(float64(readCPUClock(processClock)-start)/float64(n), "cpu-ns/message")
					b.ReportMetric(w.longest.Seconds()*1000, "apply-ms")
					_ = w.Close()
				}
			})
		}
	}
}

var toFanout = encodeTable("x-dead-letter-exchange", "amq.fanout")

func (w *applyTimer) writeMessageFiles(dir string) {
	check := func(err error) {
		must(w, err)
	}
	snapshots, err := snapshotstore.New(vfs.OS{}, dir, 2, nil)
	check(err)
	s, err := w.FSM().Snapshot()
	check(err)
	defer s.Release()
	sink, err := snapshots.Create(1, w.index, 1, raft.Configuration{}, 0, nil)
	check(err)
	check(s.Persist(sink))
	check(sink.Close())
}

// fillDelayed delays messages in one exchange or, unless perExchange is 0, in many.
func fillDelayed(due func(i, n int) int, perExchange int) func(*applyTimer, int) {
	return func(w *applyTimer, n int) {
		exchanges := 1
		if perExchange > 0 {
			exchanges = n / perExchange
		}
		w.each(exchanges, func(i int) Command { return PutExchange{Vhost: 1, Name: strconv.Itoa(i), Type: route.Fanout} })
		w.each(exchanges, func(i int) Command { return PutBinding{Vhost: 1, Source: strconv.Itoa(i), Destination: "out"} })
		w.each(n, func(i int) Command {
			return &Publish{Vhost: 1, Exchange: strconv.Itoa(i % exchanges), Body: make([]byte, 100),
				Properties: properties(encodeTable("x-delay", int32(due(i, n))), 2)}
		})
	}
}

func fillExpiring(due func(i, n int) int, arguments []byte) func(*applyTimer, int) {
	return func(w *applyTimer, n int) {
		w.do(PutQueue{Vhost: 1, Name: "in", Arguments: arguments})
		w.each(n, func(i int) Command {
			ttl := strconv.Itoa(due(i, n))
			return &Publish{Vhost: 1, RoutingKey: "in", Body: make([]byte, 100),
				Properties: append([]byte{expirationFlag >> 8, 0, byte(len(ttl))}, ttl...)}
		})
	}
}

func republished(m *Message) Publish {
	return Publish{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body}
}

func releaseStep(w *applyTimer) int {
	due, err := w.ReadDue(1, w.now, 1024, 1<<20)
	must(w, err)
	w.each(len(due), func(i int) Command {
		return &Release{Queue: due[i].Queue, Sequence: due[i].Sequence, Message: republished(&due[i].Message)}
	})
	return len(due)
}

func expireStep(w *applyTimer) int {
	in, _ := w.Queue(1, "in")
	c := &Expire{Queue: in.Number}
	for _, sequence := range w.ExpiredIn(in.Number, w.now, 4096) {
		c.Runs = append(c.Runs, Run{From: sequence, To: sequence})
	}
	return int(w.do(c)[0].Messages)
}

func deadLetterStep(w *applyTimer) int {
	expireStep(w)
	in, _ := w.Queue(1, "in")
	dying, err := w.ReadDying(in.Number, 0, DyingSet{}, 256, 1<<20)
	must(w, err)
	w.each(len(dying), func(i int) Command {
		return &DeadLetter{Queue: in.Number, Sequence: dying[i].Sequence, Message: republished(&dying[i])}
	})
	return len(dying)
}
