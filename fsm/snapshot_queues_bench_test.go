//go:build unix

package fsm

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// BenchmarkManyQueues measures snapshots and a restart with many queues. It reports the process's
// CPU time and allocations for the first snapshot, for a later one after a single queue changed,
// and for the restart; the longest time for which a snapshot blocked Apply; and the disk usage.
// Run it with -benchtime 1x.
func BenchmarkManyQueues(b *testing.B) {
	for _, of := range []struct{ queues, messages, size, bindings int }{
		{10_000, 1, 100, 0}, {100_000, 1, 100, 0}, {100_000, 1, 100, 3},
		{100_000, 10, 100, 0}, {100_000, 1, 4096, 0}, {5000, 20, 4096, 0},
	} {
		name := fmt.Sprintf("queues=%d,messages=%d,size=%d,bindings=%d", of.queues, of.messages, of.size, of.bindings)
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				n := newBenchNode(b)
				for i := range of.queues {
					n.addQueue(fmt.Sprint("q-", i), of.messages, of.size, of.bindings)
				}
				n.measure()
			}
		})
	}
}

// benchNode is a machine with a snapshot store on the real file system.
type benchNode struct {
	*testing.B
	dir       string
	machine   *Machine
	snapshots *snapshotstore.Store
	index     uint64
	newest    string        // ID of the newest snapshot
	hold      time.Duration // the longest capture
}

func newBenchNode(b *testing.B) *benchNode {
	n := &benchNode{B: b, dir: b.TempDir()}
	n.start()
	n.apply(raiseTo(MaxFeatureLevel())...)
	return n
}

func (n *benchNode) check(err error) {
	if err != nil {
		n.Fatal(err)
	}
}

func (n *benchNode) start() {
	var err error
	n.machine = New(Options{Files: vfs.OS{}, Dir: filepath.Join(n.dir, "messages")})
	n.snapshots, err = snapshotstore.New(vfs.OS{}, filepath.Join(n.dir, "snapshots"), 2, nil)
	n.check(err)
}

func (n *benchNode) apply(commands ...Command) {
	n.index++
	applyTo(n, n.index, commands, n.machine)
}

func (n *benchNode) addQueue(name string, messages, size, bindings int) {
	commands := []Command{PutQueue{Vhost: 1, Name: name, Durable: true}}
	for i := range bindings {
		commands = append(commands, PutBinding{Vhost: 1, Source: "amq.direct", Destination: name, Key: fmt.Sprint(name, ".", i)})
	}
	for range messages {
		commands = append(commands, Publish{Vhost: 1, RoutingKey: name, Properties: properties(nil, 2), Body: make([]byte, size)})
	}
	n.apply(commands...)
}

func (n *benchNode) snapshot() {
	began := time.Now()
	s, err := n.machine.takeSnapshot()
	n.hold = max(n.hold, time.Since(began))
	n.check(err)
	defer s.release()
	sink, err := n.snapshots.Create(1, n.index, 1, raft.Configuration{}, 0, nil)
	n.check(err)
	n.check(s.Persist(sink))
	n.check(sink.Close())
	n.newest = sink.ID()
}

func (n *benchNode) measure() {
	n.reportCost("first", n.snapshot)
	for i := range 4 {
		n.addQueue(fmt.Sprint("later-", i), 1, 100, 0)
		if i < 3 {
			n.snapshot()
		}
	}
	n.reportCost("later", n.snapshot)
	n.ReportMetric(n.hold.Seconds()*1000, "hold-ms")
	n.reportDisk()
	n.check(n.machine.Close())
	n.machine = nil
	n.reportCost("restart", func() {
		n.start()
		_, r, err := n.snapshots.Open(n.newest)
		n.check(err)
		n.check(n.machine.FSM().Restore(r))
	})
	runtime.GC()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	n.ReportMetric(float64(memory.HeapAlloc>>20), "heap-MiB")
	n.check(n.machine.Close())
}

// reportCost reports the CPU time that the process uses, and the memory it allocates, during f.
func (n *benchNode) reportCost(name string, f func()) {
	used := func() (cpu time.Duration, allocated uint64) {
		var usage syscall.Rusage
		n.check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), memory.TotalAlloc
	}
	runtime.GC()
	cpuBefore, allocatedBefore := used()
	f()
	cpu, allocated := used()
	n.ReportMetric((cpu-cpuBefore).Seconds()*1000, name+"-cpu-ms")
	n.ReportMetric(float64((allocated-allocatedBefore)>>20), name+"-alloc-MiB")
}

// reportDisk reports the number of file names and the space that the files occupy.
func (n *benchNode) reportDisk() {
	names, blocks := 0, map[uint64]int64{}
	n.check(filepath.Walk(n.dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			stat := info.Sys().(*syscall.Stat_t)
			names, blocks[stat.Ino] = names+1, stat.Blocks
		}
		return err
	}))
	var total int64
	for _, b := range blocks {
		total += 512 * b
	}
	n.ReportMetric(float64(names), "file-names")
	n.ReportMetric(float64(total)/(1<<20), "disk-MiB")
}
