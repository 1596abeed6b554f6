package storage

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/entrypool"
	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/watchdog"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// TestLeaderLogSyncs checks which entries are fsynced by StoreLog, and that a follower's GetLog
// fsyncs the rest.
func TestLeaderLogSyncs(t *testing.T) {
	segments, err := logstore.Open(logstore.Options{FS: vfs.NewMem(), Dir: "log"})
	if err != nil {
		t.Fatal(err)
	}
	defer segments.Close()
	monitor := watchdog.New(watchdog.Options{Limit: time.Minute})
	defer monitor.Close()
	leads := false
	log := &leaderLog{LogStore: monitor.Log(segments), segments: segments, watchdog: monitor, entries: new(entrypool.Pool),
		isLeader: func() bool { return leads }, written: make(chan struct{}, 1)}
	index := uint64(0)
	for _, c := range []struct {
		what   string
		leads  bool
		kind   raft.LogType
		size   int
		synced bool
	}{
		{"a follower's command", false, raft.LogCommand, 10, true},
		{"a leader's command", true, raft.LogCommand, 10, false},
		{"a leader's configuration", true, raft.LogConfiguration, 10, true},
		{"a leader's first entry", true, raft.LogNoop, 10, true},
		{"a leader's large command", true, raft.LogCommand, maxUnsynced + 1, true},
	} {
		index++
		leads = c.leads
		if err := log.StoreLog(&raft.Log{Index: index, Type: c.kind, Data: make([]byte, c.size)}); err != nil {
			t.Fatal(err)
		}
		if synced := segments.Synced(index) == index; synced != c.synced {
			t.Errorf("%s: unexpected synced=%t after StoreLog", c.what, synced)
		}
		for _, leads = range []bool{true, false} {
			if err := log.GetLog(index, new(raft.Log)); err != nil {
				t.Fatal(err)
			}
			if synced := segments.Synced(index) == index; !leads && !synced {
				t.Errorf("a follower read %s before it was fsynced", c.what)
			}
		}
	}
}
