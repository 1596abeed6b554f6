package fsm

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"
	"unsafe"
)

// The clocks of clock_gettime that count CPU time.
const (
	processClock = 2
	threadClock  = 3
)

func readCPUClock(clock uintptr) time.Duration {
	var t syscall.Timespec
	_, _, _ = syscall.Syscall(syscall.SYS_CLOCK_GETTIME, clock, uintptr(unsafe.Pointer(&t)), 0)
	return time.Duration(t.Nano())
}

// applyTimer applies entries and records the most CPU time that one of them took. Its goroutine must
// be locked to a thread.
type applyTimer struct {
	*testing.B
	*Machine
	index   uint64
	now     int64
	longest time.Duration
}

func newApplyTimer(b *testing.B, o Options) *applyTimer {
	w := &applyTimer{B: b, Machine: New(o), now: 1000}
	for level := range MaxFeatureLevel() {
		w.do(RaiseFeatureLevel{Level: level + 1})
	}
	return w
}

func (w *applyTimer) do(commands ...Command) []Result {
	w.index++
	var e Batch
	e.Begin(1, w.index, w.now, 0)
	for _, c := range commands {
		e.Append(c)
	}
	entry, start := e.Finish(), readCPUClock(threadClock)
	results, err := w.Apply(w.index, 1, entry)
	w.longest = max(w.longest, readCPUClock(threadClock)-start)
	must(w, err)
	for _, r := range results {
		if r.Code != OK {
			w.Fatal(r.Message)
		}
	}
	return results
}

// each applies n commands in entries of 1,000.
func (w *applyTimer) each(n int, command func(i int) Command) {
	var batch []Command
	for i := range n {
		if batch = append(batch, command(i)); len(batch) == 1000 || i == n-1 {
			w.do(batch...)
			batch = batch[:0]
		}
	}
}

// boundQueues declares n queues with one binding each. adjust may change each declaration.
func (w *applyTimer) boundQueues(n int, adjust func(*PutQueue)) {
	name := func(i int) string { return "tenant-" + strconv.Itoa(i) + ".orders" }
	w.each(n, func(i int) Command {
		c := &PutQueue{Vhost: 1, Name: name(i), Durable: true, Owner: Session{Term: 1, Number: 1}}
		adjust(c)
		return c
	})
	w.each(n, func(i int) Command {
		return PutBinding{Vhost: 1, Source: "amq.direct", Destination: name(i), Key: name(i), Session: Session{Term: 1, Number: 1}}
	})
}

// request applies a command after the steps that the leader takes to keep it short.
func (w *applyTimer) request(c Command) {
	switch c := c.(type) {
	case DeleteVhost:
		v, _ := w.Vhost(c.Name)
		for step, _ := w.VhostDeletionStep(v.Number); len(step) > 0; step, _ = w.VhostDeletionStep(v.Number) {
			w.do(step...)
		}
	case ClientGone:
		for step := range slices.Chunk(w.ExclusiveDeletions(c.Session), 2048) {
			w.do(step...)
		}
	}
	w.do(c)
}

// BenchmarkLongestApply reports, as apply-ms, the CPU time of the longest entry that one request
// causes in a vhost with 10,000 and with 100,000 bound queues. Run it with -benchtime 1x.
func BenchmarkLongestApply(b *testing.B) {
	limits := encodeTable("max-length", int32(1000), "message-ttl", int32(60_000), "dead-letter-exchange", "dlx")
	all := PutPolicy{Vhost: 1, Name: "all", Pattern: ".*", ApplyTo: "queues", Priority: 9, Definition: limits}
	with := func(change func(*PutPolicy)) PutPolicy { p := all; change(&p); return p }
	clearAll := DeletePolicy{Vhost: 1, Name: "all"}
	many := func(pattern string) (list []Command) {
		for i := range MaxPolicies - 1 {
			list = append(list, PutPolicy{Vhost: 1, Name: fmt.Sprint(i), Pattern: fmt.Sprintf(pattern, i), ApplyTo: "all", Definition: limits})
		}
		return append(list, all)
	}
	plain := func(*PutQueue) {}
	quorum := func(c *PutQueue) { c.Arguments = encodeTable("x-queue-type", "quorum") }
	distinct := func(c *PutQueue) {
		c.Arguments = encodeTable("x-queue-type", "classic", "x-dead-letter-exchange", "dlx", "x-dead-letter-routing-key", c.Name)
	}
	owned := func(c *PutQueue) { c.Exclusive = true }
	for _, c := range []struct {
		name    string
		queue   func(*PutQueue)
		before  []Command
		command Command
	}{
		{"policy-for-all", quorum, nil, all},
		{"policy-for-all-with-distinct-arguments", distinct, nil, all},
		{"policy-for-all-by-look-ahead", quorum, nil, with(func(p *PutPolicy) { p.Pattern = `^(?!amq\.).*` })},
		{"policy-for-few", quorum, nil, with(func(p *PutPolicy) { p.Pattern = `-77\d\.` })},
		{"policy-for-none", quorum, nil, with(func(p *PutPolicy) { p.Pattern = `.*\.invoices$` })},
		{"operator-policy", quorum, []Command{all}, with(func(p *PutPolicy) { p.Operator, p.Definition = true, encodeTable("expires", int32(1e9)) })},
		{"repeat-policy", quorum, []Command{all}, all},
		{"clear-policy", quorum, []Command{all}, clearAll},
		{"clear-policy-above-255-prefixes", quorum, many(`^tenant-%d\.`), clearAll},
		{"clear-policy-above-255-suffixes", quorum, many(`.*-%d\.(orders|bills)$`), clearAll},
		{"delete-vhost", plain, nil, DeleteVhost{Name: "/"}},
		{"delete-other-vhost", plain, []Command{PutVhost{Name: "small"}}, DeleteVhost{Name: "small"}},
		{"close-owner-of-all", owned, nil, ClientGone{Session: Session{Term: 1, Number: 1}}},
		{"close-other-connection", owned, nil, ClientGone{Session: Session{Term: 1, Number: 2}}},
		{"declare-with-queue-limit", plain, []Command{PutLimit{Vhost: 1, Name: "max-queues", Value: 1e6}}, PutQueue{Vhost: 1, Name: "q"}},
		{"delete-queue", plain, nil, DeleteQueue{Vhost: 1, Name: "tenant-1.orders"}},
		{"new-leader", plain, nil, LeaderStarted{Leader: "n2"}},
	} {
		for _, n := range []int{10_000, 100_000} {
			b.Run(fmt.Sprintf("%s/%d", c.name, n), func(b *testing.B) {
				runtime.LockOSThread()
				defer runtime.UnlockOSThread()
				var total time.Duration
				for range b.N {
					w := newApplyTimer(b, Options{})
					w.do(c.before...)
					w.boundQueues(n, c.queue)
					runtime.GC()
					w.longest = 0
					w.request(c.command)
					total += w.longest
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(total.Seconds()*1000/float64(b.N), "apply-ms")
			})
		}
	}
}
