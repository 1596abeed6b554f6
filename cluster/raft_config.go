package cluster

import (
	"reflect"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// disabledLease is a lease timeout that watchMajority always precedes.
const disabledLease = 24 * time.Hour

// configure sets the timeout of the next election, and disables Raft's leader lease in favour of
// watchMajority. Only the watchLeadership goroutine calls it.
//
// Raft's lease deposes a leader that was paused, even if its followers were paused too. Raft's API
// rejects a lease above the heartbeat timeout, so the configuration is replaced directly. No
// guarantee depends on that lease: reads and deliveries check their own (rule 10).
func (r *localRaft) configure(election time.Duration) {
	cell := r.configCell()
	if cell == nil { // another version of Raft, which keeps its lease
		config := r.ReloadableConfig()
		config.ElectionTimeout = election
		_ = r.ReloadConfig(config) // cannot fail: the timeout is never below the configured one
		return
	}
	config := cell.Load().(raft.Config)
	lease := config.LeaderLeaseTimeout
	if r.State() == raft.Leader { // not earlier, because bootstrapping validates the configuration
		lease = disabledLease
	}
	if config.ElectionTimeout != election || config.LeaderLeaseTimeout != lease {
		config.ElectionTimeout, config.LeaderLeaseTimeout = election, lease
		cell.Store(config)
	}
}

// configCell returns the unexported field that holds Raft's configuration, or nil if it is missing
// or has another type.
func (r *localRaft) configCell() *atomic.Value {
	field := reflect.ValueOf(r.Raft).Elem().FieldByName("conf")
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		return nil
	}
	cell := (*atomic.Value)(field.Addr().UnsafePointer())
	if _, ok := cell.Load().(raft.Config); !ok {
		return nil
	}
	return cell
}
