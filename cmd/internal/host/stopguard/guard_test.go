package stopguard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	delay    = 5 * time.Second
	maxWait  = 10 * time.Minute
	stopTime = 2 * time.Second // from the end of a guard until its node is unreachable
)

// A cluster has a leader while a majority of its members runs. It is also the members' Port.
type cluster struct {
	mu       sync.Mutex
	members  []native.MemberStatus
	ports    map[string]bool // by node ID; nil if a firewall blocks them
	refuses  bool            // the nodes refuse announcements, like release 0.5.0
	electing bool
	err      error
}

func newCluster(size int, down ...int) *cluster {
	c := new(cluster)
	for i := range size {
		c.members = append(c.members, native.MemberStatus{ID: fmt.Sprint("n", i), State: native.StateFollower,
			StateHashIndex: 100, Stop: native.StopNone})
	}
	for _, i := range down {
		c.members[i].State = native.StateUnreachable
	}
	return c
}

func (c *cluster) setPort(id string, open bool) {
	c.change(func() {
		if c.ports != nil {
			c.ports[id] = open
		}
	})
}

func (c *cluster) Open(self native.MemberStatus) (func(), error) {
	c.setPort(self.ID, true)
	return func() { c.setPort(self.ID, false) }, nil
}

func (c *cluster) Probe(_ context.Context, m native.MemberStatus) (open bool) {
	c.change(func() { open = c.ports[m.ID] })
	return open
}

func (c *cluster) guard(i int) Guard {
	return Guard{Port: c, Report: func(string) {}, Delay: delay, MaxWait: maxWait,
		Status: func(context.Context) (native.ClusterStatus, error) { return c.status(fmt.Sprint("n", i)) },
		Announce: func(_ context.Context, state string) error {
			if c.refuses {
				return errors.New("no such route")
			}
			c.change(func() { c.members[i].Stop = state })
			return nil
		}}
}

func (c *cluster) change(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

func (c *cluster) status(self string) (native.ClusterStatus, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, running := native.ClusterStatus{NodeID: self}, 0
	for _, m := range c.members {
		s.Members = append(s.Members, m)
		if m.State != native.StateUnreachable {
			running++
		}
	}
	if running > len(c.members)/2 && !c.electing {
		s.Leader = "a leader"
	}
	return s, c.err
}

// stop runs the guard of member i, and then stops the member. It returns how long the guard took.
func (c *cluster) stop(ctx context.Context, i int) (time.Duration, error) {
	began := time.Now()
	err := c.guard(i).Wait(ctx)
	took := time.Since(began)
	poll.Sleep(ctx, stopTime)
	c.change(func() { c.members[i].State = native.StateUnreachable })
	return took, err
}

func TestOneGuard(t *testing.T) {
	const gaveUp = delay + maxWait
	for name, c := range map[string]struct {
		cluster *cluster
		change  func(*cluster)
		took    time.Duration
		err     string
	}{
		"healthy":            {cluster: newCluster(3), took: delay},
		"one of five down":   {cluster: newCluster(5, 1), took: delay},
		"one voter":          {cluster: newCluster(1), took: delay},
		"two voters":         {cluster: newCluster(2), took: delay},
		"the last node":      {cluster: newCluster(3, 1, 2), took: settleTime, err: "no leader"},
		"no leader":          {cluster: newCluster(5, 1, 2, 3), took: settleTime, err: "no leader"},
		"one of three down":  {cluster: newCluster(3, 1), took: gaveUp, err: "n1 is unreachable"},
		"two of five down":   {cluster: newCluster(5, 3, 4), took: gaveUp, err: "n3 is unreachable, n4 is unreachable"},
		"a follower lags":    {newCluster(3), func(c *cluster) { c.members[1].StateHashIndex = 7 }, gaveUp, "n1 is catching up"},
		"a stalled disk":     {newCluster(3), func(c *cluster) { c.members[2].DiskStall = "fsync" }, gaveUp, "n2 has a stalled disk"},
		"a drained voter":    {newCluster(3), func(c *cluster) { c.members[1].Stop = native.StopDrained }, gaveUp, "n1 is drained"},
		"an earlier check":   {newCluster(3), func(c *cluster) { c.members[1].Stop = native.StopAllowed }, delay, ""},
		"a replacement":      {newCluster(3), func(c *cluster) { c.members[1].State = native.StateNonvoter }, gaveUp, "does not vote yet"},
		"unannounced":        {newCluster(3), func(c *cluster) { c.refuses = true }, settleTime, "other nodes cannot see"},
		"not a voter":        {newCluster(4, 1), func(c *cluster) { c.members[0].State = native.StateNonvoter }, delay, ""},
		"a nonvoter is idle": {newCluster(4, 1), func(c *cluster) { c.members[3].State = native.StateNonvoter }, gaveUp, "n1 is"},
		"no answer":          {newCluster(3), func(c *cluster) { c.err = errors.New("refused") }, settleTime, "refused"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if c.change != nil {
					c.change(c.cluster)
				}
				took, err := c.cluster.stop(t.Context(), 0)
				if took != c.took {
					t.Errorf("the guard took %v, want %v", took, c.took)
				}
				if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
					t.Errorf("got the error %v, want %q", err, c.err)
				}
			})
		})
	}
}

func TestGuardOutlastsAnElectionAndEndsWhenTheMemberReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3, 1)
		time.AfterFunc(time.Minute, func() { c.change(func() { c.electing = true }) })
		time.AfterFunc(time.Minute+settleTime/2, func() { c.change(func() { c.electing = false }) })
		time.AfterFunc(2*time.Minute, func() { c.change(func() { c.members[1].State = native.StateFollower }) })
		if took, err := c.stop(t.Context(), 0); err != nil || took < 2*time.Minute || took > 2*time.Minute+pollInterval {
			t.Errorf("the guard returned %v after %v, want nil after two minutes", err, took)
		}
	})
}

// On a busy host, a member may miss a status request. That must not look like the end of the cluster.
func TestGuardOutlastsABriefSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3, 1)
		time.AfterFunc(time.Minute, func() { c.change(func() { c.members[2].State = native.StateUnreachable }) })
		time.AfterFunc(time.Minute+settleTime/2, func() { c.change(func() { c.members[2].State = native.StateFollower }) })
		if took, _ := c.stop(t.Context(), 0); took != delay+maxWait {
			t.Errorf("the guard took %v, want %v", took, delay+maxWait)
		}
	})
}

func TestGuardWithANodeThatAnswersSlowly(t *testing.T) {
	for answerTime, want := range map[time.Duration]time.Duration{
		statusTimeout / 2: delay + maxWait,
		time.Hour:         2*statusTimeout + pollInterval,
	} {
		synctest.Test(t, func(t *testing.T) {
			began, c := time.Now(), newCluster(3, 1)
			// One slow answer says that there is no leader.
			time.AfterFunc(time.Minute, func() { c.change(func() { c.electing = true }) })
			time.AfterFunc(time.Minute+answerTime, func() { c.change(func() { c.electing = false }) })
			g := c.guard(0)
			g.Status = func(ctx context.Context) (native.ClusterStatus, error) {
				if !poll.Sleep(ctx, answerTime) {
					return native.ClusterStatus{}, ctx.Err()
				}
				return c.status("n0")
			}
			err := g.Wait(t.Context())
			if took := time.Since(began); err == nil || took < want || took > want+lastAnswerTime {
				t.Errorf("with answers after %v, the guard returned %v after %v, want an error after %v", answerTime, err, took, want)
			}
		})
	}
}

func TestFollowersMayTrailABusyLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		g := newCluster(3).guard(0)
		g.MaxWait = catchUpTime + pollInterval
		g.Status = func(context.Context) (native.ClusterStatus, error) {
			s, err := newCluster(3).status("n0")
			for i := range s.Members { // by one and by two seconds
				s.Members[i].StateHashIndex = uint64(time.Since(began).Milliseconds() + int64(2-i)*1000)
			}
			return s, err
		}
		if err := g.Wait(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// stopInTurn starts the members' guards at an interval, and returns how many gave up.
func stopInTurn(t *testing.T, c *cluster, interval time.Duration, members ...int) (gaveUp int) {
	var guards sync.WaitGroup
	for _, i := range members {
		guards.Go(func() {
			if _, err := c.stop(t.Context(), i); err != nil {
				c.change(func() { gaveUp++ })
			}
		})
		poll.Sleep(t.Context(), interval)
	}
	guards.Wait()
	return gaveUp
}

func TestGuardsThatOverlap(t *testing.T) {
	for name, c := range map[string]struct {
		size       int
		down, stop []int
		wait       int // the number of guards that must not pass
	}{
		"two of three":             {size: 3, stop: []int{0, 1}, wait: 1},
		"two of three, descending": {size: 3, stop: []int{1, 0}, wait: 1},
		"two of five":              {size: 5, stop: []int{4, 3}},
		"two of five, one down":    {size: 5, down: []int{0}, stop: []int{4, 3}, wait: 1},
		"three of five":            {size: 5, stop: []int{2, 4, 3}, wait: 1},
		"all three":                {size: 3, stop: []int{0, 1, 2}},
		"all five":                 {size: 5, stop: []int{4, 3, 2, 1, 0}},
		"all that run":             {size: 3, down: []int{0}, stop: []int{1, 2}, wait: 2},
	} {
		t.Run(name, func(t *testing.T) {
			longest := 2 * delay
			if len(c.stop) == c.size {
				longest = delay / time.Duration(c.size-1) // otherwise the first node may be back before the last one stops
			}
			for interval := time.Duration(0); interval < longest; interval += 700 * time.Millisecond {
				for way, configure := range map[string]func(*cluster){
					"the nodes": func(*cluster) {},
					"the port": func(c *cluster) {
						c.ports, c.refuses = map[string]bool{}, true
						for i := range c.members {
							c.members[i].Stop = ""
						}
					},
				} {
					synctest.Test(t, func(t *testing.T) {
						nodes := newCluster(c.size, c.down...)
						configure(nodes)
						if got := stopInTurn(t, nodes, interval, c.stop...); got != c.wait {
							t.Errorf("through %s, with %v between the guards, %d did not pass, want %d", way, interval, got, c.wait)
						}
					})
				}
			}
		})
	}
}

func TestGuardMayFailEarlyButNeverPassesWhenAllThatRunAreStopping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := newCluster(3, 1), time.Now()
		c.members[2].Stop = native.StopWaiting
		g := c.guard(0)
		g.FailIfRestStop = true
		if err := g.Wait(t.Context()); err == nil || !strings.Contains(err.Error(), "n1 is unreachable") || time.Since(began) != settleTime {
			t.Errorf("got %v after %v, want an error after %v", err, time.Since(began), settleTime)
		}
	})
}

func TestGuardThatGaveUpIsNoConsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3)
		c.members[1].StateHashIndex = 7
		var others sync.WaitGroup
		defer others.Wait()
		for _, i := range []int{1, 2} {
			g := c.guard(i)
			g.Delay = time.Hour
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*time.Second)
			defer cancel()
			others.Go(func() { _ = g.Wait(ctx) })
		}
		if _, err := c.stop(t.Context(), 0); err == nil || !strings.Contains(err.Error(), "n1 is catching up") {
			t.Errorf("got %v, want the guard to wait for n1", err)
		}
	})
}

func TestGuardRemembersAVoterThatPassedUntilItRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3)
		c.members[1].Stop = native.StopImminent
		time.AfterFunc(time.Second, func() { c.change(func() { c.members[1].Stop = native.StopAllowed }) })
		time.AfterFunc(time.Minute, func() { c.change(func() { c.members[1].Stop = native.StopNone }) })
		if took, err := c.stop(t.Context(), 0); err != nil || took < time.Minute {
			t.Errorf("the guard returned %v after %v, want nil after a minute", err, took)
		}
	})
}

func TestProbeFindsOnlyTheMembersOwnGuard(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	self := native.MemberStatus{ID: "n1", Gossip: "127.0.0.1:4369"}
	if Port(fmt.Sprint(silent.Addr().(*net.TCPAddr).Port)).Probe(t.Context(), self) {
		t.Error("a silent listener was taken for a guard")
	}
	addresses, err := loopback.Addresses(1)
	if err != nil {
		t.Fatal(err)
	}
	port := Port(strings.TrimPrefix(addresses[0], "127.0.0.1:"))
	stop, err := port.Open(self)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for !port.Probe(ctx, self) { // a probe may time out on a busy machine
		if ctx.Err() != nil {
			t.Fatal("the guard was not found")
		}
	}
	if port.Probe(ctx, native.MemberStatus{ID: "n2", Gossip: self.Gossip}) {
		t.Error("the guard was taken for that of another member with the same address")
	}
}
