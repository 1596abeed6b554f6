package management_test

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/logstream"
)

// logReplica applies a node's log stream, and compares its hash with each heartbeat's.
type logReplica struct {
	*world
	stream  io.ReadCloser
	machine *fsm.Machine
	index   uint64
}

func (w *world) replicate(from *nodetest.Node, user string) *logReplica {
	r := &logReplica{world: w, stream: w.beginDownload(from, user, "/api/log?from=1"), machine: fsm.New(fsm.Options{})}
	_, err := logstream.ReadHeader(r.stream)
	w.check(err)
	return r
}

// catchUp returns nil at the first heartbeat with a time after the call.
func (r *logReplica) catchUp() error {
	for until := time.Now().Add(10 * time.Millisecond); ; {
		record, err := logstream.Read(r.stream)
		if err != nil {
			return err
		}
		if beat, err := record.Heartbeat(); err == nil {
			if index, hash := r.machine.Hash(); index != beat.Index || hash != beat.Hash {
				r.t.Fatalf("index %d has the hash %x, but the heartbeat is %+v", index, hash, beat)
			} else if beat.Time.After(until) {
				return nil
			}
			continue
		}
		r.index++
		if record.Index != r.index {
			r.t.Fatalf("got entry %d, want %d", record.Index, r.index)
		} else if record.Kind == logstream.Command {
			_, err = r.machine.Apply(record.Index, record.Term, record.Data)
			r.check(err)
		}
	}
}

func TestLogStreamSurvivesALeaderChange(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		replicas := []*logReplica{w.replicate(w.leader, webtest.Root), w.replicate(w.leader, webtest.Root),
			w.replicate(w.followers[0], webtest.Root)}
		w.root.Expect("GET", "/api/log?from=1", "", http.StatusServiceUnavailable, "2 clients")
		w.fillBacklog() // nothing reads the streams meanwhile
		w.check(w.leader.Broker().HandOver(t.Context()))
		for _, r := range replicas {
			w.check(r.catchUp())
			if r.machine.Totals().Messages != backlogMessages {
				t.Errorf("got %+v", r.machine.Totals())
			}
		}
		if n := w.log.Count("level=INFO", "audit=log.read", "user=root"); n != 3 {
			t.Errorf("%d audit lines, want 3", n)
		}
		for _, query := range []string{"", "?from=x", "?from=-1"} {
			w.root.Expect("GET", "/api/log"+query, "", http.StatusBadRequest, "from must be")
		}
	})
}

func TestLogStreamEnds(t *testing.T) {
	for name, change := range map[string]func(*world){
		"partitioned node": func(w *world) { w.t.Cleanup(w.Partition(w.followers[0])) },
		"stopped node":     func(w *world) { w.followers[0].Stop() },
		"deleted user":     func(w *world) { w.root.Must("DELETE", "/api/users/keeper", "") },
		"lost tag":         func(w *world) { w.root.Must("PUT", "/api/users/keeper", `{"tags":"monitoring"}`) },
		"new password":     func(w *world) { w.root.Must("PUT", "/api/users/keeper", `{"tags":"administrator","password":"new"}`) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.root.PutUser("keeper", "administrator")
				r := w.replicate(w.followers[0], "keeper")
				w.check(r.catchUp())
				change(w)
				w.fillBacklog()
				if err := r.catchUp(); err == nil || r.machine.Totals().Messages > 0 {
					t.Errorf("the stream continues: %v", err)
				}
			})
		})
	}
}

func TestUnreadLogStreamDoesNotDelayCompaction(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		r := w.replicate(w.leader, webtest.Root)
		for range 5 {
			w.fillBacklog()
			w.root.Must("DELETE", "/api/queues/%2F/backlog/contents", "")
			<-time.After(5 * time.Second)
		}
		if r.catchUp() == nil {
			t.Fatal("the log was not compacted")
		}
		w.root.Expect("GET", fmt.Sprint("/api/log?from=", r.index+1), "", http.StatusGone, "not in this node's log")
	}, func(c *server.Config) {
		c.Cluster.SnapshotBytes, c.Cluster.SegmentBytes, c.Cluster.TrailingBytes = 1<<20, 1<<20, 1
	})
}
