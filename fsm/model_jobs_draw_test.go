package fsm

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
)

// Each step adds commands to the next entry. Like a leader, it knows only the state before that
// entry, so an earlier command may have made them obsolete.
var jobSteps = []struct {
	weight int
	draw   func(*jobHistory)
}{
	{12, (*jobHistory).drawPublish},
	{2, (*jobHistory).drawTransaction},
	{3, (*jobHistory).drawRetry},
	{2, (*jobHistory).drawCancellation},
	{1, (*jobHistory).drawIDLimit},
	{6, (*jobHistory).releaseDue},
	{4, (*jobHistory).drawSchedule},
	{3, (*jobHistory).drawSettle},
	{2, (*jobHistory).drawMove},
	{4, (*jobHistory).drawPolicy},
	{4, (*jobHistory).drawRoute},
	{2, (*jobHistory).drawPause},
	{2, (*jobHistory).drawRemoval},
	{1, (*jobHistory).coldStart},
	{2, (*jobHistory).raiseLevel},
}

var jobQueueNames = []string{"q0", "q1", autoDeleteJobs}

func pickOne[T comparable](h *jobHistory, list ...T) (picked T) {
	if len(list) > 0 {
		picked = list[h.rand.IntN(len(list))]
	}
	return picked
}

func (h *jobHistory) pickCopy(states ...jobState) *jobCopy {
	return pickOne(h, h.find(func(c *jobCopy) bool { return slices.Contains(states, c.state) })...)
}

func (h *jobHistory) drawJob() *modelJob {
	h.jobs++
	j := &modelJob{body: fmt.Sprint("job", h.jobs), exchange: pickOne(h, "", "tasks", "tasks", "amq.fanout"),
		id: pickOne(h, "", "a", "a", "b"), eta: h.now + pickOne[int64](h, -1, 0, 10, 100, 500, 3000),
		delay: pickOne[int64](h, 0, 0, 0, 0, 0, 200), lacksOffset: h.rand.IntN(3) == 0, transient: h.rand.IntN(5) == 0}
	if j.exchange == "" {
		j.key = pickOne(h, jobQueueNames...)
	}
	return j
}

func (h *jobHistory) encode(j *modelJob) *Publish {
	at := time.UnixMilli(j.eta + jobClockOffset)
	eta := pickOne(h, fmt.Sprint(at.UnixMilli()), at.In(time.FixedZone("", 7200)).Format(time.RFC3339Nano))
	if j.lacksOffset {
		eta = at.UTC().Format("2006-01-02T15:04:05.000000")
	}
	headers, mode := encodeTable("eta", eta, delayid.Header, j.id, delayid.ReleasedHeader, j.origin), byte(2)
	if j.delay > 0 {
		headers = append(headers, encodeTable("x-delay", j.delay)...)
	}
	if j.transient {
		mode = 1
	}
	return &Publish{Vhost: 1, Exchange: j.exchange, RoutingKey: j.key, Properties: properties(headers, mode), Body: []byte(j.body)}
}

func (h *jobHistory) send(j *modelJob) {
	h.add(h.encode(j), func(r Result) {
		code, routed := h.publish(j, false)
		wantSame(h.jobModel, "code of "+j.body, r.Code, code)
		wantSame(h.jobModel, "copies of "+j.body, int(r.Routed), routed)
	})
}

func (h *jobHistory) drawPublish() { h.send(h.drawJob()) }

func (h *jobHistory) drawTransaction() {
	jobs, tx := []*modelJob{h.drawJob(), h.drawJob(), h.drawJob()}, &Transaction{}
	for _, j := range jobs {
		tx.Operations = append(tx.Operations, h.encode(j))
	}
	h.add(tx, func(r Result) { h.commit(jobs, r.Code) })
}

func releasedMark(m Message) string {
	_, text, _ := table.Header(m.Properties, delayid.ReleasedHeader)
	return string(text)
}

// drawRetry copies the headers of a queued job, as Celery does.
func (h *jobHistory) drawRetry() {
	if c := pickOne(h, h.find(func(c *jobCopy) bool { return c.marked && c.id != "" })...); c != nil {
		j := h.drawJob()
		j.exchange, j.key, j.id, j.origin = c.exchange, c.key, c.id, releasedMark(c.stored)
		h.send(j)
	}
}

func (h *jobHistory) drawCancellation() {
	j := h.drawJob()
	h.add(withHeaders(j.exchange, j.key, "", delayid.CancelHeader, j.id), func(r Result) {
		if h.hasExchange(j.exchange) {
			wantSame(h.jobModel, "cancelled copies", int(r.Routed), h.remove(holdsID(j)))
			h.note("several copies are cancelled", r.Routed > 1)
		}
	})
}

func (h *jobHistory) drawIDLimit() {
	if limit := pickOne(h, 0, 1, 3); h.level >= feature.ScheduledJobs {
		h.add(LimitDelayIDs{Max: uint32(limit)}, func(Result) { h.maxIDs = limit })
	}
}

// releaseDue does what the leader does when its timer has expired.
func (h *jobHistory) releaseDue() {
	if h.wake == 0 || h.wake > h.now {
		return
	}
	due, err := h.first.ReadDue(1, h.now, 1000, 1<<20)
	h.fail(err)
	h.rereads = true
	entering := map[string]int{}
	for _, m := range due {
		c := findFirst(h.copies, func(c *jobCopy) bool { return c.queue == m.Queue && c.stored.Sequence == m.Sequence })
		if c.state == jobScheduled {
			entering[c.owner]++
			_, overflow := h.settings(c.owner)
			if overflow == "reject-publish" && entering[c.owner]+len(h.find(located(c.owner, jobQueued))) > jobQueueLength {
				h.fail(fmt.Errorf("%v, and is released although its queue is full", c))
			}
		}
		h.add(&Release{Queue: m.Queue, Sequence: m.Sequence, Message: carried(m.Message)}, func(Result) { h.release(c) })
	}
}

// drawSchedule offers a queued job whether or not it is early, and sometimes releases one too soon.
func (h *jobHistory) drawSchedule() {
	if c := h.pickCopy(jobQueued); c != nil && h.level >= feature.ScheduledJobs {
		wantSame(h.jobModel, c.String()+" and early", h.first.IsEarly(c.queue, &c.stored, h.now), h.isEarly(c.modelJob, c.owner))
		h.add(&Schedule{Queue: c.queue, Sequence: c.stored.Sequence, Message: carried(c.stored)}, func(r Result) {
			wantSame(h.jobModel, c.String()+" and is scheduled", r.Messages == 1, h.schedule(c))
		})
	}
	if c := h.pickCopy(jobScheduled, jobDelayed); c != nil && c.due > h.now {
		h.add(&Release{Queue: c.queue, Sequence: c.stored.Sequence, Message: carried(c.stored)}, nil)
	}
}

func (h *jobHistory) settle(c *jobCopy, kind SettleKind) {
	h.add(Settle{Queue: c.queue, Kind: kind, Runs: []Run{{From: c.stored.Sequence, To: c.stored.Sequence}}}, func(Result) {
		if kind == Acknowledge {
			h.take(c)
		}
	})
}

func (h *jobHistory) drawSettle() {
	if c := h.pickCopy(jobQueued); c != nil {
		h.settle(c, pickOne(h, Acknowledge, Acknowledge, Return))
	}
}

// drawMove leaves no queue with two copies of a job, which the check could not tell apart.
func (h *jobHistory) drawMove() {
	c, to := h.pickCopy(jobQueued, jobScheduled), pickOne(h, jobQueueNames...)
	target := h.queues[to]
	if c == nil || target == nil || h.moves ||
		slices.ContainsFunc(h.copies, func(o *jobCopy) bool { return o.modelJob == c.modelJob && o.owner == to }) {
		return
	}
	h.moves = true
	moved := Moved{Sequence: c.stored.Sequence, To: target.number, Message: carried(c.stored)}
	h.add(&Move{Queue: c.queue, Messages: []Moved{moved}}, func(r Result) {
		fits := h.queues[to] == target && (c.state == jobScheduled || h.fullMode(to) == "")
		if fits && h.take(c) {
			h.note("a scheduled job is moved", c.state == jobScheduled)
			h.copies = append(h.copies, &jobCopy{modelJob: c.modelJob, state: c.state, owner: to, due: c.due})
		}
	})
}

func (h *jobHistory) putPolicy(p jobPolicy) {
	definition := encodeTable("max-unacked", int32(5))
	if p.header != "" {
		definition = encodeTable("deliver-at-header", p.header)
	}
	if p.overflow != "" {
		definition = append(definition,
			encodeTable("max-length", int32(jobQueueLength), "overflow", p.overflow, "dead-letter-exchange", "amq.direct")...)
	}
	h.add(PutPolicy{Vhost: 1, Name: p.name, Pattern: "^q[" + p.queues + "]", ApplyTo: "queues", Priority: p.priority,
		Definition: definition}, func(r Result) {
		wantSame(h.jobModel, "refusal of a policy", r.Message, "")
		old, exists := h.policies[p.name]
		p.combinable = old.combinable || !exists && h.level >= feature.CombinedPolicies
		h.policies[p.name] = p
	})
}

func (h *jobHistory) drawPolicy() {
	name := pickOne(h, "p0", "p1", "p2")
	if h.rand.IntN(4) == 0 {
		h.add(DeletePolicy{Vhost: 1, Name: name}, func(Result) { delete(h.policies, name) })
		return
	}
	h.putPolicy(jobPolicy{name: name, queues: pickOne(h, "012", "012", "01", "12", "0"), priority: h.rand.Int64N(2),
		header:   pickOne(h, "eta", "eta", "eta", "other", ""),
		overflow: pickOne(h, "", "", "", "reject-publish", "reject-publish", "reject-publish-dlx")})
}

// declare creates what is missing of a queue and of its binding to an exchange.
func (h *jobHistory) declare(exchange, queue string) {
	h.add(PutQueue{Vhost: 1, Name: queue, Durable: true, AutoDelete: queue == autoDeleteJobs}, func(r Result) {
		if h.queues[queue] == nil {
			h.queues[queue] = &jobTarget{number: r.Queue}
		}
	})
	h.add(PutExchange{Vhost: 1, Name: "tasks", Type: route.Fanout}, nil)
	h.add(PutBinding{Vhost: 1, Source: exchange, Destination: queue}, func(Result) {
		if h.bound["tasks"] == nil {
			h.bound["tasks"] = map[string]bool{}
		}
		h.bound[exchange][queue] = true
	})
}

func (h *jobHistory) drawRoute() {
	exchange, queue := pickOne(h, "tasks", "tasks", "amq.fanout"), pickOne(h, jobQueueNames...)
	switch h.rand.IntN(8) {
	case 0:
		h.add(DeleteExchange{Vhost: 1, Name: "tasks"}, func(Result) { h.deleteExchange("tasks") })
	case 1:
		h.add(DeleteBinding{Vhost: 1, Source: exchange, Destination: queue}, func(Result) { delete(h.bound[exchange], queue) })
	default:
		h.declare(exchange, queue)
	}
}

// drawPause pauses or resumes a queue, whose only consumer may then leave.
func (h *jobHistory) drawPause() {
	name, paused := pickOne(h, slices.Sorted(maps.Keys(h.queues))...), h.rand.IntN(3) > 0
	q := h.queues[name]
	if q == nil {
		return
	}
	h.add(PauseQueue{Queue: q.number, Paused: paused}, func(Result) { q.paused = paused })
	h.add(ConsumerPresence{Queue: q.number, Present: true}, nil)
	h.add(ConsumerPresence{Queue: q.number}, func(Result) {
		if name != autoDeleteJobs || h.queues[name] != q {
			return
		}
		if q.paused && h.level >= feature.Guards {
			h.note("a pause keeps an auto-delete queue's jobs", len(h.find(located(name, jobScheduled))) > 0)
		} else if len(h.find(located(name, jobScheduled))) == 0 {
			h.deleteQueue(name)
		}
	})
}

func (h *jobHistory) drawRemoval() {
	name := pickOne(h, jobQueueNames...)
	q, live := h.queues[name], located(name, jobQueued, jobScheduled)
	switch how := h.rand.IntN(4); {
	case q == nil:
	case how == 0:
		h.add(Purge{Queue: q.number}, func(r Result) {
			if h.queues[name] == q {
				wantSame(h.jobModel, "purged jobs", int(r.Messages), h.remove(live))
			}
		})
	default:
		h.add(DeleteQueue{Vhost: 1, Name: name, IfEmpty: how > 1}, func(r Result) {
			n := len(h.find(live))
			if how > 1 && n > 0 {
				wantSame(h.jobModel, "deleting a queue with jobs if it is empty", r.Code, PreconditionFailed)
			} else if r.Code == OK {
				wantSame(h.jobModel, "deleted jobs", int(r.Messages), n)
				h.deleteQueue(name)
			}
		})
	}
}

func (h *jobHistory) coldStart() {
	h.add(LeaderStarted{Leader: "n1", Cold: true}, nil)
	h.add(DropTransient{Limit: 1000}, func(Result) {
		h.deleteExchange("tasks")
		h.remove(func(c *jobCopy) bool { return c.transient && c.state == jobQueued })
	})
}

func (h *jobHistory) raiseLevel() {
	if h.level < feature.ScheduledJobs {
		h.add(RaiseFeatureLevel{Level: feature.ScheduledJobs}, func(Result) { h.level = feature.ScheduledJobs })
	}
}
