package transport

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestSnapshotIsAbandonedOnlyIfItsSilentSenderIsChallenged(t *testing.T) {
	heartbeat, successor := &raft.AppendEntriesRequest{Term: 1}, &raft.AppendEntriesRequest{Term: 2}
	candidate := &raft.RequestPreVoteRequest{Term: 2}
	for name, c := range map[string]struct {
		rpcs            []any
		data, abandoned bool
	}{
		"silence":                  {},
		"candidate":                {rpcs: []any{candidate}, abandoned: true},
		"successor":                {rpcs: []any{successor}, abandoned: true},
		"candidate and heartbeats": {rpcs: []any{heartbeat, candidate}},
		"candidate and slow data":  {rpcs: []any{candidate}, data: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			tr := &Transport{streams: newTestStreams(t), opt: Options{HeartbeatTimeout: time.Second}}
			install := &raft.InstallSnapshotRequest{Term: 1, Size: 100}
			tr.observeInbound(install)
			conn, sender := io.Pipe()
			defer sender.Close()
			snapshot := newInboundSnapshot(conn, install.Size, &tr.Clock)
			defer tr.watchSender(install, snapshot, conn)()
			go func() { _, _ = io.Copy(io.Discard, snapshot) }()
			for range 6 {
				time.Sleep(time.Second / 2)
				for _, rpc := range c.rpcs {
					tr.observeInbound(rpc)
				}
				if c.data {
					_, _ = sender.Write([]byte{0})
				}
			}
			if _, err := sender.Write([]byte{0}); (err != nil) != c.abandoned {
				t.Errorf("%s: the sender got %v", name, err)
			}
		})
	}
}
