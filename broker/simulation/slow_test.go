package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
)

var slownesses = map[string]slowness{
	"200 ms fsyncs": {fsync: 200 * time.Millisecond},
	"100 ms links":  {delay: 100 * time.Millisecond},
	"250 ms links":  {delay: 250 * time.Millisecond},
	"10% loss":      {loss: 10},
}

// TestSlowNodes is like TestSeeds, with only slow disks, slow links and lossy links.
func TestSlowNodes(t *testing.T) {
	runSeeds(t, 1, 0, func(_ uint64, c *Cluster) {
		c.Harm = func(ctx context.Context, n *Nemesis) {
			for pause(ctx, time.Second); ctx.Err() == nil; pause(ctx, time.Second) {
				n.slowDown(ctx, n.victim())
			}
		}
	})
}

func TestDeliveriesContinueWithoutLease(t *testing.T) {
	r := simulate(t, *first, func(c *Cluster) {
		c.Harm = func(ctx context.Context, n *Nemesis) {
			pause(ctx, 2*time.Second)
			defer c.slow(slownesses["250 ms links"], c.Up()...)()
			<-ctx.Done()
		}
	})
	if len(r.Violations) > 0 {
		t.Errorf("violations:\n%s", strings.Join(r.Violations, "\n"))
	}
}

// withEachSlowness runs a test on clusters that confirm five messages per second.
func withEachSlowness(t *testing.T, test func(*testing.T, *Cluster, slowness)) {
	for name, s := range slownesses {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := NewCluster(*first, logger())
				defer runNodes(t, c)()
				defer publishContinuously(t, c)()
				time.Sleep(3 * time.Second)
				test(t, c, s)
			})
		})
	}
}

func runNodes(t *testing.T, c *Cluster) (stop func()) {
	for i := range Nodes {
		noError(t, c.Start(i))
	}
	return func() {
		for i := range Nodes {
			noError(t, c.Stop(i))
		}
		c.Wait()
	}
}

// connectToQueue declares the queue "q".
func connectToQueue(t *testing.T, c *Cluster) (*client.Connection, *client.Channel) {
	ctx := t.Context()
	conn, err := client.Dial(ctx, c.Addresses(), client.WithDialer(c.Net.Attach("c1").Dial), client.WithLogger(c.Log))
	noError(t, err)
	ch, err := conn.Channel(ctx)
	noError(t, err)
	_, err = ch.DeclareQueue(ctx, client.Queue{Name: "q", Durable: true})
	noError(t, err)
	return conn, ch
}

func publishContinuously(t *testing.T, c *Cluster) (stop func()) {
	conn, ch := connectToQueue(t, c)
	ctx, cancel := context.WithCancel(t.Context())
	var publisher sync.WaitGroup
	publisher.Go(func() {
		for ; ctx.Err() == nil; pause(ctx, 200*time.Millisecond) {
			if _, err := ch.Publish(ctx, "", "q", client.Message{}); err != nil && ctx.Err() == nil {
				t.Errorf("publish: %v", err)
			}
		}
	})
	return func() {
		cancel()
		publisher.Wait()
		_ = conn.Close(t.Context())
	}
}

func (c *Cluster) term() uint64 { return c.Server(0).Node().Stats().Term }

// slowProblems returns the problems about slow confirms, as the leader lists them.
func slowProblems(t *testing.T, c *Cluster) []httpapi.Problem {
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return c.Net.Attach("operator").Dial(ctx, address)
		}}}
	response, err := web.Get("http://guest:guest@" + c.Names()[c.Leader()] + ":15672/v1/problems")
	noError(t, err)
	defer response.Body.Close()
	var all httpapi.Problems
	noError(t, json.NewDecoder(response.Body).Decode(&all))
	return slices.DeleteFunc(all.Problems, func(p httpapi.Problem) bool { return p.Runbook != "slow-confirms" })
}

func expectProblemNames(t *testing.T, c *Cluster, node int) {
	t.Helper()
	problems, name := slowProblems(t, c), c.Names()[node]
	if !slices.ContainsFunc(problems, func(p httpapi.Problem) bool {
		return slices.Contains(p.Nodes, name) && strings.Contains(p.Summary, name)
	}) {
		t.Errorf("no problem names %s: %+v", name, problems)
	}
}

func TestSlowLeaderTransfersLeadership(t *testing.T) {
	withEachSlowness(t, func(t *testing.T, c *Cluster, s slowness) {
		old := c.Leader()
		heal := c.slow(s, old)
		defer heal()
		limit := 20 * time.Second
		if s.loss > 0 {
			// Lost packets make a few percent of the transfers time out. The leader repeats them after
			// 4, 16 and 64 s.
			limit = 3 * time.Minute
		}
		if !await(limit, func() bool { return c.Leader() != old && c.Leader() >= 0 }) {
			t.Fatalf("got leader %d after %v, want another than %d", c.Leader(), limit, old)
		}
		time.Sleep(10 * time.Second) // the slow node learns the new term late
		term := c.term()
		time.Sleep(40 * time.Second)
		// The problem must last, also after the former leader has stopped reporting its transfer.
		for end := time.Now().Add(30 * time.Second); time.Now().Before(end) && !t.Failed(); {
			time.Sleep(3 * time.Second)
			expectProblemNames(t, c, old)
		}
		heal()
		time.Sleep(70 * time.Second)
		if problems := slowProblems(t, c); len(problems) > 0 {
			t.Errorf("problems remain after the fault: %+v", problems)
		}
		if c.term() != term {
			t.Errorf("got term %d, want %d", c.term(), term)
		}
	})
}

func TestLeaderStaysIfNoNodeIsFaster(t *testing.T) {
	withEachSlowness(t, func(t *testing.T, c *Cluster, s slowness) {
		leader := c.Leader()
		for _, nodes := range [][]int{{(leader + 1) % Nodes}, {leader, (leader + 1) % Nodes}, c.Up()} {
			heal := c.slow(s, nodes...)
			for range 60 {
				time.Sleep(time.Second)
				// Lost heartbeats can cause an election, but never a transfer.
				_, reason := c.Server(leader).Node().LeadershipWithReason()
				if strings.Contains(reason, "transfer") || s.loss == 0 && c.Leader() != leader {
					heal()
					t.Fatalf("with the slow nodes %v, the leader changed: %s", nodes, reason)
				}
			}
			if len(nodes) == Nodes && s.delay >= 250*time.Millisecond {
				if got := fmt.Sprint(slowProblems(t, c)); !strings.Contains(got, "lease") {
					t.Errorf("no problem reports the missing lease: %s", got)
				}
			}
			heal()
			if c.Leader() != leader {
				return
			}
		}
	})
}

// The load itself can make each leader slow, for example if it fills the leader's network interface.
func TestSlownessThatFollowsTheLeaderDoesNotFlap(t *testing.T) {
	withEachSlowness(t, func(t *testing.T, c *Cluster, s slowness) {
		transfers := 0
		for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); {
			leader := c.Leader()
			heal := c.slow(s, leader)
			changed := await(time.Until(end), func() bool { return c.Leader() != leader && c.Leader() >= 0 })
			heal()
			time.Sleep(time.Second)
			if _, reason := c.Server(leader).Node().LeadershipWithReason(); changed && strings.Contains(reason, "transfer") {
				transfers++
			}
		}
		if transfers > Nodes-1 {
			t.Errorf("got %d transfers, want at most %d", transfers, Nodes-1)
		}
	})
}

func TestSlowFollowerFallsBehindInsteadOfBlockingPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(1, logger())
		const maxUnwritten = 256 << 10
		c.Configure = func(s *server.Config) { s.Memory.Unwritten, s.Cluster.SegmentBytes = maxUnwritten, 8<<20 }
		defer runNodes(t, c)()
		conn, ch := connectToQueue(t, c)
		defer conn.Close(t.Context())
		leader := c.Leader()
		slowed, other, published := (leader+1)%Nodes, (leader+2)%Nodes, uint64(0)
		publish := func(count int) time.Duration {
			began := time.Now()
			for range count {
				_, err := ch.Publish(t.Context(), "", "q", client.Message{Body: make([]byte, 900)})
				noError(t, err)
				published++
			}
			return time.Since(began)
		}
		healthy := publish(2000)
		defer c.slow(slowness{fsync: 400 * time.Millisecond}, slowed)()
		publish(500)
		if took := publish(2000); took > healthy*3/2 {
			t.Errorf("publishing took %v with a slow follower, and %v without", took, healthy)
		}
		if _, unwritten := c.Server(slowed).Machine().Bodies(); unwritten > 2*maxUnwritten {
			t.Errorf("the slow follower has %d unwritten bytes, with a limit of %d", unwritten, maxUnwritten)
		}
		noError(t, c.Stop(other))
		publish(1) // needs the slow follower
		if !await(time.Minute, func() bool { return c.Server(slowed).Machine().Totals().Messages == published }) {
			t.Error("the slow follower has not caught up")
		}
	})
}
