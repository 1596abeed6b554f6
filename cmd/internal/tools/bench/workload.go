package bench

import "slices"

// Workload is a named load, which makes results comparable across brokers and runs.
type Workload struct {
	Name  string
	About string
	Load
}

// defaultLoad is the load used when no workload is selected.
var defaultLoad = Load{Publishers: 4, Size: 256, Window: 1000, Prefetch: 1000, Queues: 1}

// Workloads lists the named workloads that every protocol supports.
var Workloads = []Workload{
	{"w1", "publish with confirms, 256 B", defaultLoad},
	{"w1b", "publish with confirms, 4 KiB", with(func(l *Load) { l.Size = 4096 })},
	{"w1c", "publish with confirms, 64 KiB", large(64<<10, 0)},
	{"w1d", "publish with confirms, 1 MiB", large(1<<20, 0)},
	{"w2", "publish and consume, 256 B", with(func(l *Load) { l.Consumers, l.Prefetch = 4, 500 })},
	{"w2b", "publish and consume, 4 KiB", with(func(l *Load) { l.Consumers, l.Prefetch, l.Size = 4, 500, 4096 })},
	{"w2c", "publish and consume, 64 KiB", large(64<<10, 4)},
	{"w2d", "publish and consume, 1 MiB", large(1<<20, 4)},
	{"w3", "one publisher, one message in flight", with(func(l *Load) { l.Publishers, l.Window = 1, 1 })},
	{"w4", "drain 500,000 messages", with(func(l *Load) { l.Consumers, l.Prefetch, l.Backlog = 4, 500, 500_000 })},
	{"w5", "end-to-end latency at 2,000 messages/s", with(func(l *Load) { l.Consumers, l.Prefetch, l.Rate = 4, 500, 2000 })},
	{"w6", "kill the leader at 2,000 messages/s", with(func(l *Load) {
		l.Consumers, l.Prefetch, l.Rate, l.KillLeader = 4, 500, 2000, true
	})},
	{"w7", "restart with 500,000 queued 1 KiB messages", with(func(l *Load) {
		l.Size, l.Backlog, l.Restart = 1024, 500_000, true
	})},
	{"w8", "100 queues with one publisher and consumer each", with(func(l *Load) {
		l.Publishers, l.Consumers, l.Queues, l.Window, l.Prefetch = 100, 100, 100, 100, 500
	})},
	{"w9", "fan-out to 10 queues", with(func(l *Load) { l.Consumers, l.Queues, l.Prefetch, l.FanOut = 10, 10, 500, true })},
	{"w10b", "lasting backlog, 4 KiB", lasting(with(func(l *Load) { l.Size = 4096 }))},
	{"w10c", "lasting backlog, 64 KiB", lasting(large(64<<10, 0))},
	{"w10d", "lasting backlog, 1 MiB", lasting(large(1<<20, 0))},
	// The count is fixed, because a broker that stores a copy per queue writes 1.2 MB per message.
	{"w11", "lasting backlog of 2,000 messages of 4 KiB, fan-out to 100 queues", lasting(with(func(l *Load) {
		l.Size, l.Backlog, l.Window, l.Queues, l.FanOut = 4096, 2000, 100, 100, true
	}))},
	{"p1", "acknowledge each message, prefetch 1", ackEach(1)},
	{"p10", "the same with prefetch 10", ackEach(10)},
	{"p100", "the same with prefetch 100", ackEach(100)},
	{"p250", "the same with prefetch 250", ackEach(250)},
}

func lasting(l Load) Load {
	l.Lasting = true
	return l
}

func ackEach(prefetch int) Load {
	return with(func(l *Load) { l.Consumers, l.Prefetch, l.AckEach = 4, prefetch, true })
}

func with(change func(*Load)) Load {
	l := defaultLoad
	change(&l)
	return l
}

// largeInFlight is the number of body bytes that each client of a large-message workload keeps in
// flight, about as many as a publisher of w1b. The default window would hold gigabytes, and measure
// the brokers' memory alarms.
const largeInFlight = 4 << 20

// large returns a load with bodies of the given size, whose window and prefetch fit largeInFlight.
func large(size, consumers int) Load {
	return with(func(l *Load) {
		l.Size, l.Consumers, l.Window, l.Prefetch = size, consumers, largeInFlight/size, largeInFlight/size
	})
}

// Named returns the workload with the given name. The empty name selects the default load.
func Named(name string) (Workload, bool) {
	if name == "" {
		return Workload{Load: defaultLoad}, true
	}
	for _, w := range slices.Concat(Workloads, PatternWorkloads, Mixed) {
		if w.Name == name {
			return w, true
		}
	}
	return Workload{}, false
}
