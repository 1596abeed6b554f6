package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

const (
	// plannedVhost is separate, because the vhost "/" soon refuses new exchanges.
	plannedVhost = "planned"
	// plannedKey is the routing key of all jobs, and thereby part of their IDs.
	plannedKey     = "job"
	releasedHeader = "x-delay-released"
	maxJobDelay    = 2500 * time.Millisecond
)

// planners names the planners and their exchanges.
var planners = []string{"e1", "e2"}

// plannedKinds names a queue for each way in which a dispatcher reads.
var plannedKinds = []string{"plain", "limited", "grouped", fairQueue}

// planner schedules jobs for two queues through a non-durable exchange. Meanwhile it replaces,
// cancels and retries them, pauses the queues, and changes their policies and routes. Each request
// succeeds before the next begins. See scheduled_workers.go for the checks of deliveries.
type planner struct {
	*Workload
	agent    *agent
	exchange string
	pauser   pauser
	queues   []*plannedQueue

	mu      sync.Mutex // guards the fields below, and those of the queues and the copies
	copies  map[plannedPlace]*plannedCopy
	holders map[string][]*plannedJob // the jobs that may have each ID
	done    *client.Message          // the last acknowledged job with an ID
	retried map[string]bool          // by mark; a second retry would replace the first
}

// plannedQueue is what the planner knows for certain of a queue.
type plannedQueue struct {
	name      string
	bound     bool
	schedules bool // it has deliver-at-header
	changes   int  // how often the planner has begun to change that
	paused    bool // or may be, if uncertain
	uncertain bool // a pause or a resume has failed, and may take effect late
}

type plannedJob struct {
	due     time.Time
	hasID   bool           // certainly, until it is due
	waiting []*plannedCopy // those that a replacement or a cancellation would remove
}

type plannedPlace struct{ job, queue string }

type plannedCopy struct {
	queue     *plannedQueue
	due       time.Time
	fate      fate
	scheduled bool // when it was published, so that nothing may deliver it early
	withheld  bool // it was published during the current pause
	// ready is queue.changes at the last time when the queue had deliver-at-header, and the copy
	// was not in flight to the worker.
	ready int

	deliveries, acked int
	arrived           bool // it was delivered when it was due
}

// planJobs starts the planners, each with two kinds of queue.
func (w *Workload) planJobs(r *rand.Rand) {
	kinds := r.Perm(len(plannedKinds))
	for i, name := range planners {
		p := &planner{Workload: w, exchange: name, pauser: w.newPauser(name + "o"),
			copies: map[plannedPlace]*plannedCopy{}, holders: map[string][]*plannedJob{}, retried: map[string]bool{}}
		for _, kind := range kinds[2*i:][:2] {
			p.queues = append(p.queues, &plannedQueue{name: plannedKinds[kind]})
		}
		own := rand.New(rand.NewPCG(r.Uint64(), 0))
		w.publishers.Go(func() {
			if err := p.run(name, own); err != nil && w.waiting.Err() == nil {
				w.history.Violation("%s: %v", name, err)
			}
		})
	}
}

// insist repeats a request until its outcome is known.
func insist(request func() error) (err error) {
	for err = request(); wasNotResent(err); {
		err = request()
	}
	return err
}

func (p *planner) run(name string, r *rand.Rand) error {
	setup := p.connect(p.producing, name+"s", r)
	if setup == nil {
		return nil
	}
	supported := p.awaitLevel(setup, fsm.LevelGuards)
	err := insist(func() error { return setup.conn.PutVhost(p.waiting, plannedVhost) })
	_ = setup.conn.Close(p.waiting)
	if err != nil || !supported {
		return err
	}
	p.agent = p.connect(p.producing, name, r, client.WithVhost(plannedVhost))
	if p.agent == nil {
		return nil
	}
	defer p.agent.conn.Close(p.waiting)
	working, stop := context.WithCancel(p.consuming)
	defer stop()
	for _, q := range p.queues {
		if err := errors.Join(p.declare(q), p.bind(q), p.setSchedules(q, r.IntN(2) == 0)); err != nil {
			return err
		}
		own := rand.New(rand.NewPCG(r.Uint64(), 0))
		p.consumers.Go(func() { p.work(working, name+"w-"+q.name, q, own) })
	}
	for ; p.producing.Err() == nil; pause(p.producing, time.Duration(r.IntN(150))*time.Millisecond) {
		if err := p.step(p.queues[r.IntN(len(p.queues))]); err != nil {
			return err
		}
	}
	p.awaitJobs()
	return nil
}

func (p *planner) step(q *plannedQueue) error {
	r := p.agent.rand
	id := []string{"", "", "a", "b", "c"}[r.IntN(5)]
	switch n := r.IntN(40); {
	case n < 4:
		return p.cancel(id)
	case n < 9:
		return p.retry()
	case n < 15 && (!q.schedules || n < 11):
		return p.setSchedules(q, !q.schedules)
	case n >= 15 && n < 20 && (q.paused || n < 17):
		p.setPaused(q, !q.paused)
		return nil
	case n == 20:
		q.bound = false
		return insist(func() error { return p.agent.ch.Unbind(p.waiting, p.exchange, q.name, plannedKey, nil) })
	case n == 21:
		for _, q := range p.queues {
			q.bound = false
		}
		return deletion(insist(func() error { return p.agent.ch.DeleteExchange(p.waiting, p.exchange, false) }))
	case !q.bound:
		return p.bind(q)
	}
	return p.publish(id, "")
}

func (p *planner) putPolicy(name, queue string, definition map[string]any) error {
	return insist(func() error {
		return p.agent.conn.PutPolicy(p.waiting, client.Policy{Name: name, Pattern: "^" + queue + "$", Definition: definition})
	})
}

// declare gives the limited queue an ordinary policy, with which that of setSchedules must combine.
func (p *planner) declare(q *plannedQueue) error {
	declaration := client.Queue{Name: q.name, Durable: true}
	if q.name == "grouped" {
		declaration.Arguments = map[string]any{"x-group-key": "tenant"}
	}
	_, err := p.agent.ch.DeclareQueue(p.waiting, declaration)
	if err != nil || q.name != "limited" {
		return err
	}
	return p.putPolicy("length", q.name, map[string]any{"max-length": maxReady, "overflow": "reject-publish"})
}

func (p *planner) bind(q *plannedQueue) error {
	q.bound = true
	return errors.Join(p.declareExchange(), p.agent.ch.Bind(p.waiting, p.exchange, q.name, plannedKey, nil))
}

func (p *planner) declareExchange() error {
	return p.agent.ch.DeclareExchange(p.waiting, client.Exchange{Name: p.exchange, Kind: "direct", Transient: true})
}

func (p *planner) setSchedules(q *plannedQueue, schedules bool) (err error) {
	p.mu.Lock()
	q.schedules = false
	q.changes++
	p.mu.Unlock()
	definition := map[string]any{}
	if schedules {
		definition["deliver-at-header"] = "eta"
	}
	if q.name == fairQueue {
		definition["fair-key"] = "tenant"
	}
	if len(definition) > 0 {
		err = p.putPolicy(q.name, q.name, definition)
	} else {
		err = deletion(insist(func() error { return p.agent.conn.DeletePolicy(p.waiting, false, q.name) }))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	q.schedules = schedules
	return err
}

func (p *planner) setPaused(q *plannedQueue, paused bool) {
	p.mu.Lock()
	q.paused = false
	for _, c := range p.copies {
		if c.queue == q && c.withheld {
			c.withheld = false
			c.noteReady()
		}
	}
	p.mu.Unlock()
	node, _, _ := net.SplitHostPort(p.agent.conn.Leader())
	if node == "" {
		node = p.cluster.Names()[p.agent.rand.IntN(Nodes)]
	}
	done, _ := p.pauser.put(p.consuming, node, plannedVhost, q.name, paused)
	p.mu.Lock()
	defer p.mu.Unlock()
	q.uncertain = q.uncertain || !done
	q.paused = paused || !done
}

// retry publishes a job with the ID and the mark of one that is done, as Celery does.
func (p *planner) retry() error {
	p.mu.Lock()
	done := p.done
	p.mu.Unlock()
	if done == nil {
		return nil
	}
	id, _ := done.Headers[client.DelayIDHeader].(string)
	released, _ := done.Headers[releasedHeader].(string)
	if p.retried[released] {
		return nil
	}
	p.retried[released] = true
	return p.publish(id, released)
}

// formatDue returns a time in Unix ms, with an offset, or without one.
func formatDue(at time.Time, r *rand.Rand) string {
	return []string{fmt.Sprint(at.UnixMilli()), at.In(time.FixedZone("", 7200)).Format(time.RFC3339Nano),
		at.UTC().Format("2006-01-02T15:04:05.000000")}[r.IntN(3)]
}

func (p *planner) hasRoute() bool {
	return slices.ContainsFunc(p.queues, func(q *plannedQueue) bool { return q.bound })
}

func (p *planner) publish(id, released string) error {
	if !p.hasRoute() {
		return nil
	}
	r := p.agent.rand
	delay := maxJobDelay - time.Duration(r.Int64N(int64(maxJobDelay*9/8))) // sometimes negative
	job := &plannedJob{due: time.Now().Add(delay).Truncate(time.Millisecond)}
	copies := 0
	p.mu.Lock()
	body := fmt.Sprint(p.exchange, ".", len(p.copies)+1)
	for _, q := range p.queues {
		if q.bound {
			c := &plannedCopy{queue: q, due: job.due, fate: mustArrive, scheduled: q.schedules,
				withheld: q.paused && !q.uncertain}
			p.copies[plannedPlace{body, q.name}] = c
			copies++
			if c.scheduled {
				job.waiting = append(job.waiting, c)
			}
		}
	}
	p.mu.Unlock()
	m := client.Message{Body: []byte(body), Headers: map[string]any{"eta": formatDue(job.due, r),
		"tenant": fmt.Sprint(r.IntN(3)), client.DelayIDHeader: id, releasedHeader: released}}
	confirm, err := p.agent.ch.Publish(p.waiting, p.exchange, plannedKey, m)
	p.mu.Lock()
	defer p.mu.Unlock()
	limited := p.copies[plannedPlace{body, "limited"}]
	switch {
	case errors.Is(err, client.ErrQueueFull) && limited != nil && !(limited.scheduled && p.isAhead(job.due)):
		limited.fate = refused
	case err != nil:
		return fmt.Errorf("publish job %s: %w", body, err)
	case int(confirm.Routed) != copies:
		return fmt.Errorf("job %s was routed to %d queues instead of %d", body, confirm.Routed, copies)
	}
	if id != "" && len(job.waiting) > 0 {
		p.claimID(job, id, released != "")
	}
	return nil
}

// claimID records a confirmed job that has an ID, which a retry has copied. The caller holds mu.
func (p *planner) claimID(job *plannedJob, id string, copied bool) {
	waits := p.isAhead(job.due)
	if !copied {
		p.removeHolders(id, replaced, waits)
	}
	others := p.holders[id]
	job.hasID = waits && len(others) == 0
	if !copied || !slices.ContainsFunc(others, p.keepsID) {
		p.holders[id] = append(others, job)
	}
}

func (p *planner) keepsID(j *plannedJob) bool { return j.hasID && p.isAhead(j.due) }

// removeHolders records that the job with an ID was removed if it still waited, or may have been.
func (p *planner) removeHolders(id string, removed fate, certainly bool) {
	for _, job := range p.holders[id] {
		for _, c := range job.waiting {
			if certainly && p.keepsID(job) {
				c.fate = removed
			} else if c.fate == mustArrive && c.deliveries == 0 {
				c.fate = undecided
			}
		}
		job.hasID = false
	}
	if certainly {
		delete(p.holders, id)
	}
}

func (p *planner) cancel(id string) error {
	if id == "" {
		return nil
	}
	if !p.hasRoute() { // an exchange of the same name has the IDs of the deleted one
		if err := p.declareExchange(); err != nil {
			return err
		}
	}
	confirm, err := p.agent.ch.Publish(p.waiting, p.exchange, plannedKey,
		client.Message{Headers: map[string]any{client.DelayCancelHeader: id}})
	if err != nil {
		return fmt.Errorf("cancel %s: %w", id, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if confirm.Routed > 0 || slices.ContainsFunc(p.holders[id], p.keepsID) {
		p.removeHolders(id, cancelled, true)
	}
	delete(p.holders, id)
	return nil
}
