package broker

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/drain"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// withJobs is withWorkQueue at the highest feature level.
func withJobs(t *testing.T, arguments amqp091.Map, test func(t *testing.T, q *workQueue)) {
	withWorkQueue(t, Config{}, arguments, func(q *workQueue) {
		for level := uint16(fsm.LevelWorkQueues); level < fsm.MaxFeatureLevel(); level++ {
			q.apply(fsm.RaiseFeatureLevel{Level: level + 1})
		}
		test(q.t.(*testing.T), q)
	})
}

// sendJobs publishes n messages of the group g whose header eta is some time ahead.
func (q *workQueue) sendJobs(n int, body string, ahead time.Duration) {
	headers := q.table(amqp091.Map{"g": "g", "eta": time.Now().Add(ahead).UTC().Format("2006-01-02T15:04:05.000")})
	p := Publication{RoutingKey: "q", Body: []byte(body),
		Properties: amqp091.PropertyBytes(nil).AppendWith(nil, amqp091.PropertyHeaders, headers)}
	if len(body) > fsm.MaxInlineBody {
		check(q.t, q.session.Upload(testContext(q.t), &p))
	}
	for batch := range slices.Chunk(slices.Repeat([]Publication{p}, n), 1000) {
		check(q.t, q.session.Publish(testContext(q.t), batch, CompleterFunc(func(fsm.Result) {})))
	}
	check(q.t, q.session.submissions.Wait(testContext(q.t)))
}

func (q *workQueue) wantCounts(queued, scheduled uint64) {
	q.t.Helper()
	q.advance(50 * time.Millisecond)
	if info, _ := q.node.machine.QueueByNumber(q.number); info.Messages != queued || info.Scheduled != scheduled {
		q.t.Fatalf("got %d queued and %d scheduled messages, want %d and %d", info.Messages, info.Scheduled, queued, scheduled)
	}
}

// readingModes holds the ways in which a dispatcher reads its queue.
var readingModes = map[string]struct{ arguments, policy amqp091.Map }{
	"plain":        {},
	"priorities":   {arguments: amqp091.Map{"x-max-priority": 3}},
	"length limit": {arguments: amqp091.Map{"x-max-length": 100_000}},
	"groups":       {arguments: amqp091.Map{"x-group-key": "g"}},
	"fair keys":    {policy: amqp091.Map{"fair-key": "g"}},
	"limits":       {policy: amqp091.Map{"max-unacked": 1, "delivery-rate": "100/s"}},
}

func (q *workQueue) scheduleByEta(others amqp091.Map) {
	policy := amqp091.Map{"deliver-at-header": "eta"}
	maps.Copy(policy, others)
	q.setPolicy(policy)
}

func TestQueuedJobsAreScheduledInsteadOfDelivered(t *testing.T) {
	const early = 3000 // several batches
	for name, kind := range readingModes {
		for _, by := range []string{"consumer", "get"} {
			t.Run(name+"/"+by, func(t *testing.T) {
				withJobs(t, kind.arguments, func(t *testing.T, q *workQueue) {
					q.sendJobs(early, "later", time.Hour)
					q.sendJobs(1, strings.Repeat("l", fsm.MaxInlineBody+1), 2*time.Hour)
					q.sendJobs(1, "now", 0)
					q.advance(time.Second)
					q.scheduleByEta(kind.policy)
					if by == "get" {
						if got := q.get(); got != "now" {
							t.Fatalf("got %.9q, want the message that is due", got)
						}
					} else {
						ch := q.worker(1)
						q.advance(time.Second)
						check(t, ch.SettleTag(fsm.Acknowledge, q.want("now")[0].Tag, false))
						ch.Close()
					}
					q.wantCounts(0, early+1)
					q.wantReasons(drain.Waiting)
					q.advance(time.Hour + time.Second)
					q.wantCounts(early, 1)
					q.advance(time.Hour)
					q.wantCounts(early+1, 0)
					if got := q.get(); got != "later" {
						t.Fatalf("got %.9q, want a message that has become due", got)
					}
				})
			})
		}
	}
}

func TestRequeuedJobsAreScheduledAndUseNoFurtherAttempt(t *testing.T) {
	for name, kind := range readingModes {
		t.Run(name, func(t *testing.T) {
			withJobs(t, kind.arguments, func(t *testing.T, q *workQueue) {
				first := q.worker(2)
				q.sendJobs(2, "held", time.Minute)
				q.want("held, held")
				q.scheduleByEta(kind.policy)
				q.sendJobs(1, "other", -time.Second)
				first.Close()
				second := q.worker(1)
				check(t, second.SettleTag(fsm.Acknowledge, q.want("other")[0].Tag, false))
				q.wantCounts(0, 2)
				q.advance(time.Minute)
				if m := q.want("held")[0].Message; !m.Redelivered || m.DeliveryCount != 0 {
					t.Errorf("got redelivered %t after %d failures, want true after none", m.Redelivered, m.DeliveryCount)
				}
			})
		})
	}
}

// The TTL of a job starts when it is due, also if it was queued before the policy.
func TestEarlyJobsAreScheduledInsteadOfExpired(t *testing.T) {
	for name, kind := range readingModes {
		for _, held := range []int{0, 2} {
			t.Run(fmt.Sprint(name, " ", held, " held"), func(t *testing.T) {
				arguments := amqp091.Map{"x-message-ttl": 5000}
				maps.Copy(arguments, kind.arguments)
				withJobs(t, arguments, func(t *testing.T, q *workQueue) {
					const jobs = 6000 // more than one step of expiry
					q.sendJobs(jobs, "early", time.Minute)
					q.sendJobs(3, "due", -time.Second)
					stop := func() {}
					if held > 0 {
						stop = q.worker(uint32(held)).Close
						q.want("early, early")
					}
					q.scheduleByEta(kind.policy)
					q.advance(10 * time.Second)
					stop()
					q.advance(time.Second)
					q.wantCounts(0, jobs)
					q.advance(50 * time.Second)
					q.wantCounts(jobs, 0)
					q.worker(1)
					q.want("early")
				})
			})
		}
	}
}

// Whether the dispatcher or apply finds a message due, it is delivered once and not early.
func TestJobsThatBecomeDueWhileTheyAreScheduled(t *testing.T) {
	for name, kind := range readingModes {
		t.Run(name, func(t *testing.T) {
			withJobs(t, kind.arguments, func(t *testing.T, q *workQueue) {
				const jobs = 60
				for i := range jobs {
					q.sendJobs(1, fmt.Sprint(time.Now().Add(time.Second).UnixMilli(), " ", i), time.Second)
					q.advance(time.Millisecond)
				}
				q.scheduleByEta(kind.policy)
				q.advance(time.Second - jobs*time.Millisecond/2)
				ch, seen := q.worker(5), map[string]bool{}
				for step := range 3000 {
					if step < jobs { // a new fair key restarts the reading
						q.scheduleByEta(map[bool]amqp091.Map{true: {"fair-key": "g"}}[step%2 == 0])
					}
					for _, d := range q.received(time.Millisecond) {
						body := string(d.Message.Body)
						if seen[body] || body > fmt.Sprint(time.Now().UnixMilli(), "~") {
							t.Fatalf("job %s is repeated or early at %d", body, time.Now().UnixMilli())
						}
						seen[body] = true
						check(t, ch.SettleTag(fsm.Acknowledge, d.Tag, false))
					}
				}
				if len(seen) != jobs {
					t.Errorf("got %d jobs, want %d", len(seen), jobs)
				}
			})
		})
	}
}

func TestFullQueueDelaysOnlyItsOwnJobs(t *testing.T) {
	withJobs(t, amqp091.Map{"x-max-length": 2, "x-overflow": "reject-publish"}, func(t *testing.T, q *workQueue) {
		q.scheduleByEta(nil)
		q.sendJobs(2000, "job", time.Second)
		q.declare(Queue{Name: "other", Durable: true})
		delayed := []Publication{{RoutingKey: "other", Properties: delay(1500 * time.Millisecond)}}
		check(t, q.session.Publish(testContext(t), delayed, CompleterFunc(func(fsm.Result) {})))
		q.advance(2 * time.Second)
		q.wantCounts(2, 1998)
		if other, _ := q.node.machine.Queue(1, "other"); other.Messages != 1 {
			t.Errorf("the other queue has %d messages, want 1", other.Messages)
		}
		q.get()
		q.wantCounts(2, 1997)
		q.setPolicy(amqp091.Map{"max-length": 1})
		q.get()
		q.wantCounts(1, 1997)
	})
}
