package server_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	tinyFree = 4 << 20 // Config.MinDiskFree
	tinyBody = 64 << 10
)

// unsyncedDisk is a small disk without the cost of fsync.
type unsyncedDisk struct{ *vfstest.Small }

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error          { return nil }
func (unsyncedDisk) SyncDir(string) error { return nil }

func (d unsyncedDisk) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := d.Small.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

// meteredNetwork counts the bytes that a node writes to the connections that it has dialed.
type meteredNetwork struct {
	cluster.Network
	sent *atomic.Int64
}

type meteredConn struct {
	net.Conn
	sent *atomic.Int64
}

func (n meteredNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return meteredConn{c, n.sent}, nil
}

func (c meteredConn) Write(p []byte) (int, error) {
	c.sent.Add(int64(len(p)))
	return c.Conn.Write(p)
}

// smallDisks is a cluster on disks that can fill up, with one publisher to the queue "q".
type smallDisks struct {
	testCluster
	log       nodetest.Log
	sent      atomic.Int64
	publisher *amqptest.Channel
	published uint64
	configure []func(*server.Config) // for further nodes
}

func startSmallDisks(t *testing.T, size int, changes ...func(*server.Config)) *smallDisks {
	s := new(smallDisks)
	small := func(c *server.Config) {
		dir := t.TempDir()
		c.Cluster.DataDir, c.Cluster.Files = dir, unsyncedDisk{vfstest.NewSmall(dir, diskSize)}
		c.MinDiskFree, c.Cluster.SnapshotBytes = tinyFree, 1<<20
		c.Cluster.Network = meteredNetwork{c.Cluster.Network, &s.sent}
	}
	s.configure = append([]func(*server.Config){small, nodetest.WithHTTP, s.log.Capture}, changes...)
	s.testCluster = testCluster{nodetest.Start(t, size, s.configure...), t}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.log.String())
		}
	})
	s.AwaitFeatureLevel()
	<-time.After(time.Second) // a new leader waits for reports before it judges disks
	return s
}

func diskOf(n *nodetest.Node) *vfstest.Small { return n.Config.Cluster.Files.(unsyncedDisk).Small }

// leave makes another program take all but the given bytes of a node's disk.
func (s *smallDisks) leave(n *nodetest.Node, bytes int64) {
	diskOf(n).Take(0)
	diskOf(n).Take(int64(free(s.t, diskOf(n))) - bytes)
}

func (s *smallDisks) connect(n *nodetest.Node) {
	s.publisher = s.dial(n).Channel(1)
	s.publisher.Queue("q")
	s.publisher.Confirm()
}

// publish sends messages at about 3 MiB/s, and waits for each confirm.
func (s *smallDisks) publish(messages int) {
	s.t.Helper()
	for range messages {
		s.publisher.PutWith("", "q", strings.Repeat("x", tinyBody), amqp091.Properties{DeliveryMode: 2})
		s.published++
		s.publisher.Settled(s.published, s.published)
		<-time.After(20 * time.Millisecond)
	}
}

// drain consumes the queue, which holds the given number of messages, and waits for the commit.
func (s *smallDisks) drain(n *nodetest.Node, messages int) {
	s.t.Helper()
	ch := s.dial(n).Channel(1)
	ch.Consume("q", "t")
	for range messages {
		ch.Ack(ch.Deliver().Tag, false)
	}
	ch.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
	s.Await("an empty queue", func() bool { return s.Leader().Machine().Totals().MessageBytes == 0 })
}

func (s *smallDisks) awaitPaused(n *nodetest.Node) {
	s.t.Helper()
	s.Await("replication to pause", func() bool {
		_, short := n.Broker().Alarm()
		return n.Node().Stats().ReplicationPaused && short != ""
	})
}

func (s *smallDisks) awaitRecovery(n *nodetest.Node) {
	s.t.Helper()
	s.Await("the node to be ready", func() bool {
		if n.Node().Stats().ReplicationPaused {
			return false
		}
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		return n.Ready(ctx) == nil
	})
	s.AwaitConvergence()
}

func (s *smallDisks) expectNeverBlocked() {
	s.t.Helper()
	if s.log.Count("publishes blocked") > 0 {
		s.t.Error("publishes were blocked")
	}
}

func (s *smallDisks) get(n *nodetest.Node, path string) (status int, page string) {
	s.t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return s.Dialer("client")(ctx, address)
		}}}
	response, err := client.Get("http://guest:guest@" + n.HTTPAddr() + path)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(body)
}

// expectPage checks that a response contains a text once, and does not mention blocked publishing.
func (s *smallDisks) expectPage(n *nodetest.Node, path string, status int, text string) {
	s.t.Helper()
	got, body := s.get(n, path)
	if got != status || strings.Count(body, text) != 1 || strings.Contains(body, "is blocked") {
		s.t.Errorf("%s on %s: got %d %s, want %d with %q", path, n.ID, got, body, status, text)
	}
}

func TestMajorityContinuesWithoutAFullDisk(t *testing.T) {
	for name, c := range map[string]struct {
		leader bool
		left   int64
	}{
		"follower at once": {false, 0}, "follower slowly": {false, tinyFree + 1<<20},
		"leader at once": {true, 0}, "leader slowly": {true, tinyFree + 1<<20},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := startSmallDisks(t, 3)
				full, followers := s.Roles()
				term := full.Node().Leadership().Term + 1
				if !c.leader {
					full, term = followers[0], term-1
				}
				s.connect(full)
				s.leave(full, c.left)
				s.publish(60)
				s.awaitPaused(full)
				last := full.Node().Stats().LastIndex
				s.publish(10)
				if now := full.Node().Stats().LastIndex; now != last {
					t.Errorf("the full node's log grew from entry %d to %d", last, now)
				}
				diskOf(full).Take(0)
				s.awaitRecovery(full)
				s.drain(full, 70)
				s.expectNeverBlocked()
				if l := s.Leader(); l == full || l.Node().Leadership().Term != term {
					t.Errorf("got leadership %+v, want another node in term %d", l.Node().Leadership(), term)
				}
			})
		})
	}
}

func TestFullFollowerIsReportedAndNotReliedOn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startSmallDisks(t, 3)
		leader, followers := s.Roles()
		full, healthy := followers[0], followers[1]
		s.leave(full, 0)
		s.awaitPaused(full)
		const critical = "/api/health/checks/node-is-quorum-critical"
		s.expectPage(healthy, critical, 503, full.ID+" has a full disk")
		s.expectPage(full, critical, 200, `"ok"`)
		s.expectPage(full, "/healthz/ready", 503, "disk is full")
		s.expectPage(healthy, "/healthz/ready", 200, "status")
		s.expectPage(full, "/metrics", 200, "\nwarren_replication_paused 1\n")
		for _, n := range s.Nodes {
			s.expectPage(n, "/v1/problems", 200, "redundancy is reduced: node "+full.ID)
			s.expectPage(n, "/api/health/checks/alarms", 503, "reduced redundancy")
		}
		if status, _ := leader.Broker().Status(t.Context()); !strings.HasPrefix(status.Advice(), "redundancy is reduced") {
			t.Errorf("got the advice %q", status.Advice())
		}
		if _, err := leader.Node().HandOverTo(t.Context(), full.ID, nil); err == nil || !strings.Contains(err.Error(), "full disk") {
			t.Errorf("a transfer to the full node returned %v", err)
		}
		if err := leader.Node().Remove(t.Context(), healthy.ID); err == nil {
			t.Error("the only follower with space was removed")
		}
		full.Restart()
		s.awaitPaused(full)
		s.connect(full)
		s.publish(1)
		if err := leader.Broker().HandOver(t.Context()); err != nil || s.LeaderOf(healthy, full) != healthy {
			t.Errorf("leadership did not go to the node with space: %v", err)
		}
		s.publish(40)
		s.expectNeverBlocked()
	})
}

func TestFullFollowerCostsTheLeaderLittle(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startSmallDisks(t, 3)
		leader, followers := s.Roles()
		s.connect(leader)
		s.leave(followers[0], 0)
		before := free(t, diskOf(leader))
		for range 16 {
			s.publish(16)
			s.drain(leader, 16)
		}
		if used := before - free(t, diskOf(leader)); used > 10<<20 {
			t.Errorf("the leader keeps %d bytes of 16 MiB that were consumed", used)
		}
		sent, lines := s.sent.Load(), s.log.Count("level=WARN")
		<-time.After(2 * time.Second)
		if sent, lines = s.sent.Load()-sent, s.log.Count("level=WARN")-lines; sent > 2*tinyBody || lines > 0 {
			t.Errorf("the idle nodes sent %d bytes and logged %d warnings", sent, lines)
		}
	})
}

func TestNodeFullOfConsumedMessagesRecovers(t *testing.T) {
	for name, left := range map[string]int64{"below the limit": tinyFree / 2, "no byte free": 0} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := startSmallDisks(t, 3)
				leader, followers := s.Roles()
				s.connect(leader)
				s.publish(128)
				s.leave(followers[0], left)
				s.awaitPaused(followers[0])
				s.publish(64)
				s.drain(leader, 192)
				s.awaitRecovery(followers[0])
				s.expectNeverBlocked()
			})
		})
	}
}

func TestConsumersDrainWithoutAMajorityWithSpace(t *testing.T) {
	for name, second := range map[string]func(s *smallDisks, leader, follower *nodetest.Node){
		"follower full": func(s *smallDisks, _, n *nodetest.Node) { s.leave(n, 0) },
		"leader full":   func(s *smallDisks, n, _ *nodetest.Node) { s.leave(n, 0) },
		"follower down": func(_ *smallDisks, _, n *nodetest.Node) { n.Kill() },
		"leader down":   func(_ *smallDisks, n, _ *nodetest.Node) { n.Kill() },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := startSmallDisks(t, 3)
				leader, followers := s.Roles()
				full := followers[0]
				s.connect(full)
				s.leave(full, tinyFree/2)
				s.awaitPaused(full)
				s.publish(8)
				second(s, leader, followers[1])
				s.Await("blocked publishers", func() bool { return s.Leader().Broker().ShortOf() == "low on disk" })
				s.drain(full, 8)
				if now := s.Leader(); now == full || leader.Running() && now != leader {
					t.Errorf("leadership moved to %s", now.ID)
				}
				diskOf(full).Take(0)
				s.Await("unblocked publishers", func() bool { return !s.Leader().Broker().Blocked() })
			})
		})
	}
}

// awaitProblem waits until /v1/problems on every running node contains a text, or does not.
func (s *smallDisks) awaitProblem(text string, listed bool) {
	s.t.Helper()
	for _, n := range s.Nodes {
		s.Await(fmt.Sprintf("%q on %s (listed: %t)", text, n.ID, listed), func() bool {
			if !n.Running() {
				return true
			}
			<-time.After(time.Second) // the result is cached
			_, page := s.get(n, "/v1/problems")
			return strings.Contains(strings.Join(strings.Fields(page), " "), text) == listed
		})
	}
}

// A node that the majority needs must not run out of space while it catches up.
func TestFullNodeSurvivesABacklogThatDoesNotFit(t *testing.T) {
	for name, c := range map[string]struct {
		leaderFails bool
		messages    int
	}{
		"entries": {false, 30}, "entries of a new leader": {true, 30},
		"snapshot": {false, 100}, "snapshot of a new leader": {true, 100},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := startSmallDisks(t, 3)
				leader, followers := s.Roles()
				full, second := followers[0], followers[1]
				s.connect(leader)
				s.leave(full, 0)
				s.awaitPaused(full)
				s.publish(c.messages)
				if c.leaderFails {
					leader, second = second, leader
				}
				second.Kill()
				wait := "publishers and consumers wait for disk space on node " + full.ID
				s.awaitProblem(`"critical", "summary": "`+wait, true)
				s.Await("the missing space to be reported", func() bool {
					<-time.After(200 * time.Millisecond)
					status, _ := leader.Broker().Status(t.Context())
					return strings.Contains(status.Advice(), "it catches up by itself")
				})
				<-time.After(12 * time.Second) // the full node asks for the entries again
				if n := s.log.Count("waiting for a follower's disk space", "follower="+full.ID); n != 1 {
					t.Errorf("the wait was logged %d times", n)
				}
				if status, page := s.get(full, "/healthz/ready"); status != 503 || !strings.Contains(page, "disk") {
					t.Errorf("the full node's readiness is %d %s", status, page)
				}
				diskOf(full).Take(0)
				s.awaitRecovery(full)
				s.drain(full, c.messages)
				s.awaitProblem(wait, false)
			})
		})
	}
}

// fillingDisk is filled by another program when the node next creates a file in a directory.
type fillingDisk struct {
	unsyncedDisk
	dir   string
	armed *atomic.Bool
}

func (d fillingDisk) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	if flag&os.O_CREATE != 0 && strings.Contains(strings.TrimPrefix(name, d.Dir()), d.dir) && d.armed.Swap(false) {
		left, _ := d.Free("")
		d.Take(int64(left))
	}
	return d.unsyncedDisk.OpenFile(name, flag, perm)
}

func TestNodeSurvivesAFullDiskDuringAnInstall(t *testing.T) {
	for _, dir := range []string{"snapshots", "messages"} {
		t.Run(dir, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := startSmallDisks(t, 3)
				leader, followers := s.Roles()
				n := followers[0]
				n.Stop()
				s.connect(leader)
				s.growLog(4 << 20)
				s.publish(100)
				disk := fillingDisk{n.Config.Cluster.Files.(unsyncedDisk), dir, new(atomic.Bool)}
				n.Config.Cluster.Files = disk
				n.Restart()
				disk.armed.Store(true)
				s.Await("the install", func() bool { return !disk.armed.Load() })
				s.publish(20)
				disk.Take(0)
				s.awaitRecovery(n)
			})
		})
	}
}

func TestAnyFullDiskBlocksBelowFeatureLevel9(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		level := uint16(8)
		s := startSmallDisks(t, 3, func(c *server.Config) { c.Cluster.MaxFeatureLevel = &level })
		leader, followers := s.Roles()
		s.leave(followers[0], 0)
		s.Await("blocked publishers", leader.Broker().Blocked)
		s.connect(leader)
		s.AwaitConvergence()
	})
}

// Session records are written during an alarm, so the log must reuse its space.
func TestConnectionChurnDoesNotExhaustTheReserve(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startSmallDisks(t, 1, func(c *server.Config) { c.MinDiskFree, c.Cluster.SegmentBytes = 512<<10, 64<<10 })
		n := s.Leader()
		s.leave(n, 0)
		for i := range 1500 {
			c := s.dial(n)
			<-time.After(30 * time.Millisecond)
			c.Close()
			if err := n.Node().Err(); err != nil {
				t.Fatalf("after %d connections: %v", i, err)
			}
		}
	})
}
