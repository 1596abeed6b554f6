package simulation

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// timerKind is one way in which a queue acts on a message after a time.
type timerKind struct {
	name  string
	setUp func(ms int64) (queue amqp091.Map, message amqp091.Properties)
	ended uint64 // the queue's length once the time has passed
}

var timerKinds = []timerKind{
	{"queue TTL", func(ms int64) (amqp091.Map, amqp091.Properties) {
		return amqp091.Map{"x-message-ttl": ms}, amqp091.Properties{}
	}, 0},
	{"message TTL", func(ms int64) (amqp091.Map, amqp091.Properties) {
		return nil, amqp091.Properties{Expiration: fmt.Sprint(ms)}
	}, 0},
	{"retention", func(ms int64) (amqp091.Map, amqp091.Properties) {
		return amqp091.Map{"x-queue-type": "stream", "x-max-age": fmt.Sprint(ms/1000, "s")}, amqp091.Properties{}
	}, 0},
	{"delay", func(ms int64) (amqp091.Map, amqp091.Properties) {
		return nil, amqp091.Properties{Headers: amqp091.Map{"x-delay": ms}}
	}, 1},
}

// timer is a queue with one message.
type timer struct {
	timerKind
	queue string
	due   time.Time
}

// startTimers starts a timer of each kind. d must be whole seconds.
func startTimers(t *testing.T, ch *amqptest.Channel, d time.Duration) (all []timer) {
	for _, kind := range timerKinds {
		name := fmt.Sprintf("%s of %v from %s", kind.name, d, time.Now().Format(time.StampMilli))
		arguments, properties := kind.setUp(d.Milliseconds())
		properties.DeliveryMode = amqp091.Persistent
		ch.Declare(&amqp091.QueueDeclare{Queue: name, Durable: true, Arguments: amqptest.Table(t, arguments)})
		all = append(all, timer{kind, name, time.Now().Add(d)})
		ch.PutWith("", name, "m", properties)
		ch.Look(name)
	}
	return all
}

// checkTimers fails the test if a timer has ended early, or has not ended by maxLate after its time.
func checkTimers(t *testing.T, leader *fsm.Machine, all []timer, maxLate time.Duration) {
	t.Helper()
	vhost, _ := leader.Vhost("/")
	for _, timer := range all {
		switch q, _ := leader.Queue(vhost.Number, timer.queue); {
		case q.Messages == timer.ended && time.Until(timer.due) > time.Millisecond:
			t.Fatalf("the %s ended %v early", timer.queue, time.Until(timer.due))
		case q.Messages != timer.ended && time.Since(timer.due) > maxLate:
			t.Fatalf("the %s has not ended %v after its time", timer.queue, time.Since(timer.due))
		}
	}
}

// timerSlack is how late a timer may end if all clocks are right.
const timerSlack = 2 * time.Second

// TestClocks mixes idle periods with restarts of any subset of the nodes. With two seeds in three, one
// wall clock at a time is offset and corrected. Nothing may end early, and only a wrong clock may keep
// downtime from counting.
func TestClocks(t *testing.T) {
	for seed := *first; seed < *first+uint64(cmp.Or(*seeds, testenv.Scaled(3, 30))); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { runClocks(t, seed) })
		})
	}
}

func runClocks(t *testing.T, seed uint64) {
	c := NewCluster(seed, logger())
	n := &Nemesis{cluster: c, history: history.New(), rand: rand.New(rand.NewPCG(seed, 3))}
	defer c.Wait()
	for i := range Nodes {
		c.mustStart(t, i)
		defer c.Crash(i, 0)
	}
	c.awaitServing(t)
	if !await(time.Minute, func() bool { return c.Server(c.Leader()).Machine().FeatureLevel() == fsm.MaxFeatureLevel() }) {
		t.Fatal("the feature level did not rise")
	}
	skew := func() {
		if seed%3 != 0 && n.rand.IntN(2) == 0 {
			n.skewClock(t.Context(), n.rand.IntN(Nodes))
		}
	}
	var timers []timer
	maxLate := timerSlack
	for range 8 {
		began, leader := time.Now(), c.awaitServing(t)
		socket, err := c.DialAMQP(t.Context(), "client", leader)
		noError(t, err)
		conn := amqptest.On(t, socket)
		conn.Open(amqptest.Options{})
		timers = append(timers, startTimers(t, conn.Channel(1), n.between(time.Second, 90*time.Second).Round(time.Second))...)
		conn.Close()
		skew()
		for end := time.Now().Add(n.between(0, 15*time.Second)); time.Now().Before(end); {
			time.Sleep(poll)
			checkTimers(t, c.Server(leader).Machine(), timers, maxLate)
		}
		for _, i := range n.rand.Perm(Nodes)[:1+n.rand.IntN(Nodes)] {
			if n.rand.IntN(3) == 0 {
				n.stop(i)
			}
			c.Crash(i, 0)
		}
		skew()
		time.Sleep(n.between(0, 10*time.Second))
		for _, i := range n.rand.Perm(Nodes) {
			c.mustStart(t, i)
			time.Sleep(n.between(0, 3*time.Second))
		}
		c.awaitServing(t)
		if seed%3 != 0 {
			maxLate += time.Since(began)
		}
	}
}
