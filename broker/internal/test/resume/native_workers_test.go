package resume

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// onEachLeaderChange runs a test of native clients for each way in which a leader goes. change
// returns once the next leader serves.
func onEachLeaderChange(t *testing.T, test func(t *testing.T, c *testCluster, change func())) {
	for name, change := range map[string]func(c *testCluster){
		"transfer": func(c *testCluster) { c.transferTo(newLeader) },
		"stop":     func(c *testCluster) { c.check(c.Stop(c.nodes[oldLeader])) },
		"kill":     (*testCluster).crashLeader,
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				test(t, c, func() {
					change(c)
					c.awaitServing()
				})
			})
		})
	}
}

// goClient is a connection of the Go client with one channel.
type goClient struct {
	*client.Channel
	conn *client.Connection
	c    *testCluster
	ctx  context.Context
	host string

	sockets sync.Map    // of net.Conn
	absent  atomic.Bool // dials fail
}

// dial connects a Go client from its own host. The caller closes it.
func (c *testCluster) dial(host string, options ...client.Option) *goClient {
	c.t.Helper()
	g := &goClient{c: c, ctx: c.t.Context(), host: host}
	var err error
	options = append(options, client.WithDialer(g.connect), client.WithReconnect(20*time.Millisecond, 100*time.Millisecond, 0))
	g.conn, err = client.Dial(g.ctx, c.Addresses(), options...)
	c.check(err)
	g.Channel, err = g.conn.Channel(g.ctx)
	c.check(err)
	return g
}

func (g *goClient) connect(ctx context.Context, address string) (net.Conn, error) {
	if g.absent.Load() {
		return nil, syscall.ENETDOWN
	}
	conn, err := g.c.Net.Attach(g.host).Dial(ctx, address)
	if err == nil {
		g.sockets.Store(conn, nil)
	}
	return conn, err
}

// reset closes the client's sockets, as if its process had died.
func (g *goClient) reset() {
	for conn := range g.sockets.Range {
		_ = conn.(net.Conn).Close()
	}
}

// reconnect closes the client's sockets, and lets it reconnect once the leader has noticed.
func (g *goClient) reconnect() { g.disappear(g.reset, 50*time.Millisecond, func() {}) }

// disappear breaks the client's connection with change, and then keeps it from reconnecting for the
// given time. It calls meanwhile at the start of that time.
func (g *goClient) disappear(change func(), absence time.Duration, meanwhile func()) {
	g.absent.Store(true)
	change()
	over := make(chan struct{})
	time.AfterFunc(absence, func() {
		g.absent.Store(false)
		close(over)
	})
	meanwhile()
	<-over
}

func (g *goClient) close() {
	ctx, cancel := context.WithTimeout(g.ctx, time.Minute)
	defer cancel()
	_ = g.conn.Close(ctx)
}

// fill declares a queue with the messages "0", "1" and so on.
func (g *goClient) fill(q client.Queue, messages int) {
	g.c.t.Helper()
	_, err := g.DeclareQueue(g.ctx, q)
	g.c.check(err)
	var confirms []*client.Confirm
	for n := range messages {
		confirm, err := g.PublishAsync(g.ctx, "", q.Name, client.Message{Body: []byte(strconv.Itoa(n))})
		g.c.check(err)
		confirms = append(confirms, confirm)
	}
	for _, confirm := range confirms {
		_, err := confirm.Wait(g.ctx)
		g.c.check(err)
	}
}

// messages returns how many messages a queue holds, ready or not.
func (c *testCluster) messages(queue string) int {
	machine := c.leader().Machine()
	vhost, _ := machine.Vhost("/")
	q, _ := machine.Queue(vhost.Number, queue)
	return int(q.Messages)
}

// jobLog records the jobs that handlers have started.
type jobLog struct {
	mu     sync.Mutex
	bodies []string
}

func (l *jobLog) list() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.bodies)
}

// work handles a queue with jobs of the given duration, until stop is called.
func (g *goClient) work(queue string, o client.HandleOptions, jobs *jobLog, duration time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(g.ctx)
	result := make(chan error, 1)
	go func() {
		result <- g.Handle(ctx, queue, o, func(_ context.Context, d *client.Delivery) error {
			jobs.mu.Lock()
			jobs.bodies = append(jobs.bodies, string(d.Body))
			jobs.mu.Unlock()
			g.c.pass(duration)
			return nil
		})
	}()
	return sync.OnceFunc(func() {
		cancel()
		if err := <-result; err != nil {
			g.c.t.Errorf("Handle on %s: %v", g.host, err)
		}
	})
}

// expectEachOnce checks that the jobs "0" to n-1 have run once each.
func (l *jobLog) expectEachOnce(t *testing.T, n int) {
	t.Helper()
	runs := map[string]int{}
	for _, body := range l.list() {
		runs[body]++
	}
	var wrong []string
	for i := range n {
		if got := runs[strconv.Itoa(i)]; got != 1 {
			wrong = append(wrong, fmt.Sprintf("%d ran %d times", i, got))
		}
	}
	if len(wrong) > 0 {
		t.Errorf("%d of %d jobs did not run once: %v", len(wrong), n, wrong[:min(len(wrong), 5)])
	}
}

// retryQueue is the queue of the manual's section on retries.
var retryQueue = client.Queue{Name: "jobs", Durable: true, Arguments: map[string]any{
	"x-delayed-retry-min": 1000, "x-delayed-retry-multiplier": 2, "x-delayed-retry-max": 60_000,
	"x-delivery-limit": 5, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "failed"}}

func TestStoppedWorkersFailNoJob(t *testing.T) {
	for _, prefetch := range []uint32{0, 100} {
		t.Run(fmt.Sprint("prefetch ", prefetch), func(t *testing.T) {
			onEachLeaderChange(t, func(t *testing.T, c *testCluster, change func()) {
				const total, deployments = 200, 8
				admin, jobs := c.dial("admin"), new(jobLog)
				defer admin.close()
				admin.fill(client.Queue{Name: "failed", Durable: true}, 0)
				admin.fill(retryQueue, total)
				for deployment := range deployments {
					var stops []func()
					for _, host := range []string{"a", "b"} {
						worker := c.dial(host)
						if prefetch > 0 {
							c.check(worker.Qos(worker.ctx, prefetch, false))
						}
						stops = append(stops, worker.work("jobs", client.HandleOptions{}, jobs, 400*time.Millisecond), worker.close)
					}
					before := len(jobs.list())
					c.pass(time.Second)
					if len(jobs.list()) < before+4 {
						t.Errorf("deployment %d started %d jobs in a second, want at least 4", deployment, len(jobs.list())-before)
					}
					if deployment == 2 {
						change()
					}
					for _, stop := range stops {
						stop()
					}
				}
				defer admin.work("jobs", client.HandleOptions{Concurrency: total}, jobs, 0)()
				c.await("an empty queue", func() bool { return c.messages("jobs") == 0 })
				jobs.expectEachOnce(t, total)
				if n := c.messages("failed"); n != 0 {
					t.Errorf("%d jobs were dead-lettered", n)
				}
			})
		})
	}
}

func TestGoSubscribersKeepTheirExclusiveQueues(t *testing.T) {
	onEachLeaderChange(t, func(t *testing.T, c *testCluster, change func()) {
		const total = 300
		logs := map[string]*jobLog{"a": {}, "b": {}}
		for host, jobs := range logs {
			subscriber := c.dial(host)
			defer subscriber.close()
			subscriber.fill(client.Queue{Name: host, Exclusive: true, AutoDelete: host == "b"}, total)
			defer subscriber.work(host, client.HandleOptions{}, jobs, 10*time.Millisecond)()
		}
		c.pass(500 * time.Millisecond)
		change()
		c.pass(20 * time.Second)
		for host, jobs := range logs {
			for i, body := range jobs.list() {
				if body != strconv.Itoa(i) {
					t.Fatalf("message %d of %s is %s", i, host, body)
				}
			}
			jobs.expectEachOnce(t, total)
		}
	})
}

func TestRunningJobsAreNotRepeated(t *testing.T) {
	onEachLeaderChange(t, func(t *testing.T, c *testCluster, change func()) {
		const total = 16
		jobs := new(jobLog)
		var worker *goClient
		for _, host := range []string{"a", "b"} {
			worker = c.dial(host)
			defer worker.close()
			worker.fill(client.Queue{Name: "jobs", Durable: true}, 0)
			defer worker.work("jobs", client.HandleOptions{Concurrency: 32}, jobs, 3*time.Second)()
		}
		c.pass(100 * time.Millisecond)
		worker.fill(client.Queue{Name: "jobs", Durable: true}, total)
		c.await("all jobs to run", func() bool { return len(jobs.list()) == total })
		change()
		c.await("an empty queue", func() bool { return c.messages("jobs") == 0 })
		jobs.expectEachOnce(t, total)
	})
}
