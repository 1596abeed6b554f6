package server_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const stallLength = 10 * time.Second

// stallingDisk is a file system whose fsyncs can be delayed. It also collects its node's log.
type stallingDisk struct {
	until atomic.Int64 // fsyncs block until this time, in Unix nanoseconds
	slow  atomic.Bool  // each fsync takes 200 to 900 ms
	log   nodetest.Log
}

func (d *stallingDisk) around(op vfs.Op, _ string, size int, call func(int) error) error {
	if op != vfs.OpSync && op != vfs.OpSyncDir {
		return call(size)
	}
	if d.slow.Load() {
		<-time.After(200*time.Millisecond + rand.N(700*time.Millisecond))
	}
	if left := time.Until(time.Unix(0, d.until.Load())); left > 0 {
		<-time.After(left)
	}
	return nil // the tests cut no power
}

// stallTest is a cluster with one transient message in the non-durable queue "q".
type stallTest struct {
	*testing.T
	cluster testCluster
	nodes   []*nodetest.Node         // the first leader, then its followers
	disks   map[string]*stallingDisk // by node ID
	ch      *amqptest.Channel        // on the first leader, with one confirmed publish
}

func newStallTest(t *testing.T, size int, changes ...func(*server.Config)) *stallTest {
	s := &stallTest{T: t, disks: map[string]*stallingDisk{}}
	// The stable store must stall too, which one in memory would not.
	s.cluster = startNodes(t, size, append(changes, nodetest.OnDisk(t.TempDir()), func(c *server.Config) {
		disk := &stallingDisk{}
		s.disks[c.Cluster.NodeID], c.Cluster.Files = disk, vfs.Hook(c.Cluster.Files, disk.around)
		disk.log.Capture(c)
	})...)
	leader, followers := s.cluster.Roles()
	s.nodes = append([]*nodetest.Node{leader}, followers...)
	s.ch = s.cluster.dial(leader).Channel(1)
	s.ch.Declare(&amqp091.QueueDeclare{Queue: "q"})
	s.ch.Confirm()
	s.ch.Put("", "q", "transient")
	s.ch.Settled(1, 1)
	// The nodes raise their boot counters with the first write after 10 s, so during the stall.
	<-time.After(9500 * time.Millisecond)
	return s
}

func (s *stallTest) stall(length time.Duration, nodes ...*nodetest.Node) {
	for _, n := range nodes {
		s.disks[n.ID].until.Store(time.Now().Add(length).UnixNano())
	}
}

func (s *stallTest) term() uint64 { return s.cluster.LeaderOf(s.nodes...).Node().Leadership().Term }

// publishThrough publishes on a new AMQP connection and waits for the confirm.
func (s *stallTest) publishThrough(n *nodetest.Node) *amqptest.Channel {
	ch := s.cluster.dial(n).Channel(1)
	ch.Confirm()
	ch.Put("", "q", "more")
	ch.Settled(1, 1)
	return ch
}

// expectHTTP requests a path from a node and checks the response.
func (s *stallTest) expectHTTP(n *nodetest.Node, path string, status int, text string) {
	s.Helper()
	web := http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return s.cluster.Dialer("client")(ctx, address)
		}}}
	response, err := web.Get("http://" + n.HTTPAddr() + path)
	if err != nil {
		s.Fatal(err)
	}
	body, err := io.ReadAll(response.Body)
	if err = errors.Join(err, response.Body.Close()); err != nil || response.StatusCode != status ||
		!strings.Contains(string(body), text) {
		s.Errorf("%s%s: got %d %.600s (%v), want %d with %q", n.HTTPAddr(), path, response.StatusCode, body, err, status, text)
	}
}

func (s *stallTest) expectStalled(n *nodetest.Node) {
	s.Helper()
	s.expectHTTP(n, "/healthz/live", http.StatusOK, "live")
	s.expectHTTP(n, "/healthz/ready", http.StatusServiceUnavailable, "disk is stalled")
	s.expectHTTP(n, "/metrics", http.StatusOK, "\nwarren_disk_stalled 1\n")
	s.expectHTTP(n, "/v1/cluster", http.StatusOK, `"disk_stall"`)
}

// expectRecovery waits for the stalls to end, and checks that the cluster is ready in the given
// term and has kept the transient message.
func (s *stallTest) expectRecovery(term uint64, stalled ...*nodetest.Node) {
	s.Helper()
	<-time.After(time.Until(time.Unix(0, s.disks[stalled[0].ID].until.Load())) + 5*time.Second)
	for _, n := range s.nodes {
		s.expectHTTP(n, "/healthz/ready", http.StatusOK, "ready")
	}
	for _, n := range stalled {
		if began, ended := s.disks[n.ID].log.Count("disk stalled;"), s.disks[n.ID].log.Count("disk stall ended"); began != 1 || ended != 1 {
			s.Errorf("the stall's start was logged %d times and its end %d times, want once each", began, ended)
		}
	}
	if now := s.term(); now != term {
		s.Errorf("the term changed from %d to %d", term, now)
	}
	if got := s.cluster.dial(s.nodes[0]).Channel(1).MustGet("q").Text(); got != "transient" {
		s.Errorf("got first message %.20q, want the transient one", got)
	}
}

// forBothAppends runs a test with a small message, which the leader replicates during its fsync,
// and with a large one, for which Raft's main goroutine waits before any follower writes it.
func forBothAppends(t *testing.T, test func(t *testing.T, body string)) {
	for name, size := range map[string]int{"small": 10, "large": 2 << 20} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { test(t, strings.Repeat("x", size)) })
		})
	}
}

func TestRule19StalledLeaderGivesWay(t *testing.T) {
	sizes := []int{3, 5}
	if testing.Short() {
		sizes = sizes[:1]
	}
	for _, size := range sizes {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			forBothAppends(t, func(t *testing.T, body string) { stalledLeaderGivesWay(t, size, body) })
		})
	}
}

func stalledLeaderGivesWay(t *testing.T, size int, body string) {
	s := newStallTest(t, size)
	old := s.nodes[0]
	conn, err := client.Dial(t.Context(), []string{old.NativeAddr()}, client.WithDialer(s.cluster.Dialer("client")))
	succeed(t, err)
	defer conn.Close(t.Context())
	ch, err := conn.Channel(t.Context())
	succeed(t, err)
	began := time.Now()
	s.stall(4*stallLength, old) // long enough for the new leader to drop an unresponsive node
	if _, err := ch.Publish(t.Context(), "", "q", client.Message{Body: []byte(body)}); err != nil {
		t.Fatal(err)
	}
	s.ch.Look("q") // the AMQP client keeps its connection
	through := s.publishThrough(old)
	for _, n := range s.nodes[1:] {
		s.publishThrough(n)
	}
	if took := time.Since(began); took > 2*time.Second {
		t.Errorf("confirms resumed after %v", took)
	}
	term := s.term()
	s.expectStalled(old)
	if s.disks[old.ID].log.Count("was stalled for") == 0 {
		t.Error("the leader did not log why it gave way")
	}
	s.expectRecovery(term, old)
	through.ExpectDepth("q", uint32(size)+1) // the Go client's message is stored once
}

func TestRule19StalledLeaderStaysWithoutSuccessor(t *testing.T) {
	for _, c := range []struct {
		name                string
		size, stalled, down int
	}{
		{"single node", 1, 1, 0},
		{"all stalled", 3, 3, 0},
		{"two stalled", 3, 2, 0},
		{"one down", 3, 1, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			forBothAppends(t, func(t *testing.T, body string) {
				s := newStallTest(t, c.size)
				if c.down > 0 {
					s.nodes[2].Stop()
					s.nodes = s.nodes[:2]
				}
				term, stalled, reader := s.term(), s.nodes[:c.stalled], s.cluster.dial(s.nodes[0]).Channel(1)
				s.stall(stallLength, stalled...)
				s.ch.Put("", "q", body)
				<-time.After(3 * time.Second)
				reader.Send(&amqp091.QueueDeclare{Queue: "q", Passive: true})
				s.expectStalled(s.nodes[0])
				s.ch.Settled(2, 2)
				reader.Expect((&amqp091.QueueDeclareOk{}).ID())
				s.expectRecovery(term, stalled...)
			})
		})
	}
}

func TestRule19StalledFollowerDisturbsNothing(t *testing.T) {
	forBothAppends(t, func(t *testing.T, body string) {
		s := newStallTest(t, 3)
		term, follower, began := s.term(), s.nodes[1], time.Now()
		s.stall(stallLength, follower)
		s.ch.Put("", "q", body)
		s.ch.Settled(2, 2)
		<-time.After(1500 * time.Millisecond)
		s.publishThrough(follower)
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("two confirms and a pause of 1.5 s took %v", took)
		}
		s.expectStalled(follower)
		s.expectRecovery(term, follower)
	})
}

// The followers are idle, so only a probe reveals the stall.
func TestRule19LeadershipIsNotTransferredToStalledFollower(t *testing.T) {
	for stalled := 1; stalled <= 2; stalled++ {
		t.Run(fmt.Sprint("follower ", stalled), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := newStallTest(t, 3)
				term := s.term()
				s.stall(stallLength, s.nodes[stalled])
				succeed(t, s.nodes[0].Node().TransferLeadership(t.Context()))
				s.expectRecovery(term+1, s.nodes[stalled])
				if !s.nodes[3-stalled].Node().Leadership().Local {
					t.Error("the healthy follower does not lead")
				}
			})
		})
	}
}

func TestRule19SlowDisksCauseNoElection(t *testing.T) {
	forBothAppends(t, func(t *testing.T, body string) {
		s := newStallTest(t, 3)
		term := s.term()
		for _, d := range s.disks {
			d.slow.Store(true)
			defer d.slow.Store(false)
		}
		for i := range uint64(4) {
			if i == 2 { // even a short stall does not justify an election on such disks
				s.stall(time.Second, s.nodes[0])
			}
			s.ch.Put("", "q", body)
			s.ch.Settled(i+2, i+2)
		}
		if now := s.term(); now != term {
			t.Errorf("the term changed from %d to %d", term, now)
		}
	})
}

func TestRule19NodeFailsAfterDiskTimeout(t *testing.T) {
	for setting, want := range map[time.Duration]time.Duration{0: time.Minute, 3 * time.Second: 3 * time.Second} {
		t.Run(setting.String(), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := newStallTest(t, 1, func(c *server.Config) { c.Cluster.DiskTimeout = setting })
				began := time.Now()
				s.stall(want+time.Second, s.nodes...)
				s.ch.Put("", "q", "in doubt")
				<-s.nodes[0].Node().Failed()
				if took := time.Since(began); took < want || took > want+time.Second/2 {
					t.Errorf("the node failed after %v, want %v", took, want)
				}
				<-time.After(time.Minute) // the shutdown outlasts Run, which does not wait for it
			})
		})
	}
}

// A follower that stalled before a leader change must still serve its clients under the new leader.
func TestRule19StalledFollowerFindsNewLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := newStallTest(t, 5)
		follower := s.nodes[4]
		s.stall(stallLength, follower)
		s.publishThrough(s.nodes[0])
		<-time.After(2 * time.Second)
		succeed(t, s.nodes[0].Node().TransferLeadership(t.Context()))
		<-time.After(time.Second / 2)
		s.publishThrough(follower)
		s.expectStalled(follower)
		s.expectRecovery(s.term(), follower)
	})
}
