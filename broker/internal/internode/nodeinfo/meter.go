package nodeinfo

import (
	"maps"
	"os"
	"runtime"
	"runtime/metrics"
	"sync"
	"time"
)

// rateInterval is the shortest time over which a rate is measured, once the node is that old.
const rateInterval = 5 * time.Second

// goroutineScale is reported as proc_total. Go has no limit on goroutines, but monitors divide by
// one.
const goroutineScale = 1 << 20

// varying names the figures that have a rate.
var varying = []string{"mem_used", "fd_used", "sockets_used", "proc_used", "disk_free", "gc_num",
	"gc_bytes_reclaimed", "io_sync_count", "connection_created", "connection_closed"}

// memoryClasses maps the keys of Report.Memory to the runtime's metrics.
var memoryClasses = map[string]string{
	"heap_objects":     "/memory/classes/heap/objects:bytes",
	"heap_fragments":   "/memory/classes/heap/unused:bytes",
	"allocated_unused": "/memory/classes/heap/free:bytes",
	"stacks":           "/memory/classes/heap/stacks:bytes",
}

// runtimeFigures maps the names of figures to the runtime's metrics.
var runtimeFigures = map[string]string{
	"mem_used":           "/memory/classes/total:bytes",
	"mem_limit":          "/gc/gomemlimit:bytes",
	"proc_used":          "/sched/goroutines:goroutines",
	"run_queue":          "/sched/goroutines/runnable:goroutines",
	"processors":         "/sched/gomaxprocs:threads",
	"gc_num":             "/gc/cycles/total:gc-cycles",
	"gc_bytes_reclaimed": "/gc/heap/frees:bytes",
	"mem_released":       "/memory/classes/heap/released:bytes",
}

// Meter measures this process on demand, without a goroutine. It is safe for concurrent use.
type Meter struct {
	started time.Time

	mu           sync.Mutex
	older, newer sample // guarded by mu; rates are measured from older
}

type sample struct {
	at      time.Time
	figures Figures
}

// NewMeter returns a meter for a node that starts now.
func NewMeter() *Meter { return &Meter{started: time.Now()} }

// Report measures the process. The figures in more are added to, or replace, the measured ones.
func (m *Meter) Report(listeners []Listener, more Figures) Report {
	figures, memory := readRuntime()
	if n, ok := openFiles(); ok {
		figures["fd_used"] = n
	}
	figures["proc_total"] = goroutineScale
	maps.Copy(figures, more)
	return Report{PID: os.Getpid(), Uptime: time.Since(m.started), Listeners: listeners, Figures: figures,
		Rates: m.rates(figures), Memory: memory}
}

// rates records figures and returns their rates, which are 0 in the first report.
func (m *Meter) rates(figures Figures) map[string]float32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := sample{time.Now(), figures}
	if m.newer.figures == nil {
		m.older, m.newer = now, now
	} else if now.at.Sub(m.newer.at) >= rateInterval {
		m.older, m.newer = m.newer, now
	}
	rates, seconds := map[string]float32{}, max(now.at.Sub(m.older.at).Seconds(), 1)
	for _, name := range varying {
		value, known := figures[name]
		if before, knownBefore := m.older.figures[name]; known && knownBefore {
			rates[name] = float32((float64(value) - float64(before)) / seconds)
		}
	}
	return rates
}

// readRuntime reads the Go runtime's figures and memory classes in one consistent sample.
func readRuntime() (figures, memory Figures) {
	var samples []metrics.Sample
	for _, names := range []map[string]string{runtimeFigures, memoryClasses} {
		for _, metric := range names {
			samples = append(samples, metrics.Sample{Name: metric})
		}
	}
	metrics.Read(samples)
	values := map[string]uint64{}
	for _, s := range samples {
		values[s.Name] = s.Value.Uint64()
	}
	figures, memory = Figures{}, Figures{}
	for name, metric := range runtimeFigures {
		figures[name] = values[metric]
	}
	figures["mem_used"] -= figures["mem_released"]
	delete(figures, "mem_released")
	memory["other_system"] = figures["mem_used"]
	for name, metric := range memoryClasses {
		memory[name] = values[metric]
		memory["other_system"] -= values[metric]
	}
	return figures, memory
}

// openFiles counts the process's file descriptors, on systems that list them.
func openFiles() (n uint64, ok bool) {
	path := "/dev/fd"
	if runtime.GOOS == "linux" {
		path = "/proc/self/fd"
		if info, err := os.Stat(path); err == nil && info.Size() > 0 { // Linux 6.2 and later
			return uint64(info.Size()), true
		}
	}
	dir, err := os.Open(path)
	if err != nil {
		return 0, false
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	return uint64(max(len(names)-1, 0)), err == nil // one of them is dir
}
