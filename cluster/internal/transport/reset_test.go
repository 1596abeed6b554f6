package transport

import (
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// resetConnections aborts all of the node's connections.
func (n *socketNode) resetConnections() {
	n.Streams.mu.Lock()
	defer n.Streams.mu.Unlock()
	for c := range n.conns {
		_ = c.(*net.TCPConn).SetLinger(0)
		_ = c.Close()
	}
}

// syncedLog is a log whose entries are all fsynced.
type syncedLog struct{ Log }

func (syncedLog) Synced(index uint64) uint64 { return index }

// The reset reaches the sender inside an error of go-msgpack, which errors.Is cannot unwrap.
func TestRPCIsRetriedAfterConnectionReset(t *testing.T) {
	for _, mode := range []string{"off", "require"} {
		t.Run("tls="+mode, func(t *testing.T) {
			from, to := securePair(t, mode)
			from.opt.Book.Learn(to.self)
			from.opt.ProbeTimeout = time.Minute
			opt := Options{Raft: func() RaftState { return nil }, Log: syncedLog{}, Eligibility: &Eligibility{}}
			sender, receiver := New(from.Streams, opt), New(to.Streams, opt)
			id, address := raft.ServerID(to.self.Server), raft.ServerAddress(to.self.Server)
			for name, call := range map[string]func() error{
				"vote": func() error {
					return sender.RequestVote(id, address, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
				},
				"pre-vote": func() error {
					return sender.RequestPreVote(id, address, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
				},
				"transfer": func() error {
					return sender.TimeoutNow(id, address, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
				},
				"append": func() error {
					return sender.AppendEntries(id, address, &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{})
				},
			} {
				done, received := make(chan error), 0
				go func() { done <- call() }()
				for running := true; running; {
					select {
					case rpc := <-receiver.incoming:
						received++
						if received == 1 {
							to.resetConnections()
						}
						rpc.Respond(struct{}{}, nil)
					case err := <-done:
						if running = false; err != nil || received != 2 {
							t.Errorf("%s: sent %d times, want 2; error %v", name, received, err)
						}
					}
				}
			}
		})
	}
}

// lockedLog is a log whose lock is held by a long write.
type lockedLog struct {
	Log
	t *testing.T
}

func (l lockedLog) Synced(index uint64) uint64 {
	l.t.Error("the heartbeat waited for the log")
	return index
}

func TestHeartbeatDoesNotWaitForTheLog(t *testing.T) {
	tr := &Transport{opt: Options{Raft: func() RaftState { return nil }, Log: lockedLog{t: t}, Eligibility: &Eligibility{}}}
	must(t, tr.prepareAppend(&raft.AppendEntriesRequest{Term: 1}))
}
