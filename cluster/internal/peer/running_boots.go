package peer

import (
	"bytes"
	"maps"
	"sync"
)

// diskMutex is a mutex for use across disk I/O. Unlike sync.Mutex, it lets the virtual clock of
// testing/synctest advance while goroutines wait for it. The zero value is unlocked.
type diskMutex struct {
	once sync.Once
	held chan struct{}
}

func (m *diskMutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

func (m *diskMutex) Unlock() { <-m.held }

// runningBoots holds the boot counters that peers have raised without restarting, until StoreBoots
// has written them. Peers do that every few seconds, and a handshake that waited for the write
// would cut a node with a stalled disk off from its cluster (rule 19).
type runningBoots struct {
	mu       sync.Mutex
	unstored map[string]Boot // by server ID; only servers in Record.Peers
}

// lastBoot returns the latest boot that a server has reported, stored or not.
func (id *Identity) lastBoot(server string) Boot {
	id.running.mu.Lock()
	defer id.running.mu.Unlock()
	return id.lastBootLocked(server)
}

func (id *Identity) lastBootLocked(server string) Boot {
	last := id.Get().Peers[server]
	if newer := id.running.unstored[server]; newer.Boots > last.Boots {
		return newer
	}
	return last
}

// observeRunning is ObserveBoot for a process that is already on record. It never waits for the
// disk. ok is false for any other process.
func (id *Identity) observeRunning(server string, boots uint64, boot [16]byte) (known uint64, ok bool) {
	id.running.mu.Lock()
	defer id.running.mu.Unlock()
	last := id.lastBootLocked(server)
	if !bytes.Equal(last.Boot, boot[:]) {
		return 0, false
	}
	if boots > last.Boots {
		if id.running.unstored == nil {
			id.running.unstored = map[string]Boot{}
		}
		id.running.unstored[server] = Boot{boots, last.Boot}
	}
	return max(boots, last.Boots), true
}

// StoreBoots makes the boot counters durable that ObserveBoot has kept in memory. It writes nothing
// if there are none.
func (id *Identity) StoreBoots() error {
	id.running.mu.Lock()
	maps.DeleteFunc(id.running.unstored, func(server string, b Boot) bool {
		stored, known := id.Get().Peers[server]
		return !known || stored.Boots >= b.Boots
	})
	unstored := maps.Clone(id.running.unstored)
	id.running.mu.Unlock()
	if len(unstored) == 0 {
		return nil
	}
	return id.Update(func(v *Record) {
		v.Peers = maps.Clone(v.Peers)
		for server, b := range unstored {
			if stored, known := v.Peers[server]; known && b.Boots > stored.Boots {
				v.Peers[server] = b
			}
		}
	})
}
