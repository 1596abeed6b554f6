package quota

import (
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

// Unlike messages, topology and clients cannot leave memory, and blocking publishers frees none of
// them. They share a pool that ends below the memory alarm. A vhost may hold shareFactor times what
// is still free in it, so the largest vhost is refused first and the others can still grow.
const (
	poolPercent = 65 // of the budget; the alarm is at 75
	shareFactor = 5
	// allowanceDivisor gives the part of the budget below which a vhost is never refused. Its clients
	// have that much whatever its topology takes, so that they can consume and delete.
	allowanceDivisor = 64
	// largeObject is the memory, in bytes, above which an object is refused during a memory alarm.
	largeObject = 16 << 10
)

func (t *tally) clients() int64 { return t.memory[connection] + t.memory[channel] + t.memory[consumer] }

func (t *tally) total() int64 { return t.clients() + t.memory[declaration] }

func (r *request) checkMemory() error {
	if r.alarm && r.memory > largeObject && r.kind != connection {
		return r.refuse("large arguments are refused during a memory alarm; try again when it has cleared")
	}
	budget := int64(r.budget)
	held := int64(r.size.Memory) + r.inVhost.total() + r.memory
	free := budget/100*poolPercent - int64(r.size.ClusterMemory) - r.all.total() - r.memory
	allowance := budget / allowanceDivisor
	if budget == 0 || r.size.Alone || held <= max(shareFactor*free, allowance) ||
		r.kind != declaration && r.inVhost.clients()+r.memory <= allowance {
		return nil
	}
	return r.refuse("no memory for another %s in vhost '%s', whose topology takes %d MiB and clients %d MiB; "+
		"delete or close unused objects, or raise --memory", r.kind, r.Vhost.Name, r.size.Memory>>20, r.inVhost.clients()>>20)
}

// Holdings lists what each vhost holds of the resource that caused an alarm. clients is nil unless
// this node leads.
func Holdings(cause flow.Cause, vhosts []fsm.VhostUsage, clients *Usage) (list []flow.Holding) {
	for _, v := range vhosts {
		add := func(bytes uint64, kind, advice string) {
			if bytes > 0 {
				list = append(list, flow.Holding{Vhost: v.Name, Kind: kind, Advice: advice, Bytes: bytes})
			}
		}
		switch cause {
		case flow.FullDisk:
			add(v.StoredBytes-v.StreamBytes, "messages", "consume or purge them, and set max-stored-bytes")
			add(v.StreamBytes, "streams", "lower their retention, and set max-stored-bytes")
		case flow.SlowDisk:
			add(v.Unwritten, "messages", "set max-publish-rate")
		case flow.FullMemory:
			const unused = "delete unused ones, and set max-topology-bytes"
			add(v.Messages, "messages", "consume or purge them, and set max-messages")
			add(v.Queues, "queues", unused)
			add(v.Exchanges, "exchanges", unused)
			add(v.Bindings, "bindings", unused)
			add(v.Policies, "policies", unused)
			add(v.MQTT, "MQTT sessions and retained messages", unused)
			add(v.Cursors, "cursors", unused)
			add(v.Deduplication, "deduplication values", "shorten their windows, or set max-topology-bytes")
			add(v.Producers, "producer IDs", "reuse native connections, and set max-topology-bytes")
			if clients != nil {
				t := clients.of(v.Number)
				add(uint64(t.memory[connection]), "connections", "close unused ones, and set max-connections")
				add(uint64(t.memory[channel]), "channels", "close unused ones, and set max-channels")
				add(uint64(t.memory[consumer]), "consumers", "cancel unused ones, and set max-consumers")
			}
		}
	}
	return list
}

func (u *Usage) of(vhost uint64) tally {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.vhosts[vhost]
}
