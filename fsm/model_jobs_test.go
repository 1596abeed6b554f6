package fsm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

// jobModel says where each copy of a confirmed job must be. Unlike model, it knows nothing of
// hidden queues and sequences. Its times are on the cluster clock. See model_jobs_play_test.go.
type jobModel struct {
	now      int64
	level    uint16
	queues   map[string]*jobTarget
	bound    map[string]map[string]bool // the queues of each fanout exchange that exists
	policies map[string]jobPolicy
	maxIDs   int // 0 for no limit
	copies   []*jobCopy
	reached  map[string]bool // the cases that have occurred
	err      error           // the first disagreement with the machine
}

// autoDeleteJobs is the only auto-delete queue.
const autoDeleteJobs = "q2"

// jobQueueLength is the max-length of a policy that has an overflow mode.
const jobQueueLength = 2

type jobTarget struct {
	number uint64
	paused bool
}

type jobPolicy struct {
	name, queues     string // queues holds the last digits of their names
	priority         int64
	header, overflow string
	combinable       bool // it was created at feature.CombinedPolicies
}

type modelJob struct {
	body, exchange, key string
	id, origin          string // x-delay-id and x-delay-released
	eta, delay          int64  // 0 without the header
	lacksOffset         bool
	transient           bool
}

type jobState string

const (
	jobQueued    jobState = "queued in"
	jobScheduled jobState = "scheduled in"
	jobDying     jobState = "a dead letter of"
	jobDelayed   jobState = "delayed by"
)

// jobCopy is one stay of a job in one place. It is replaced when the job moves.
type jobCopy struct {
	*modelJob
	state  jobState
	owner  string // the name of the queue or the exchange
	due    int64  // only while it waits
	hasID  bool
	marked bool // it has gained an x-delay-released

	queue  uint64  // the machine's queue, as of the last entry
	stored Message // likewise
}

func (c *jobCopy) String() string {
	return fmt.Sprintf("%s is %s '%s' until %d", c.body, c.state, c.owner, c.due)
}

func (m *jobModel) fail(err error) { m.err = cmp.Or(m.err, err) }

func wantSame[T comparable](m *jobModel, what string, got, want T) {
	if got != want {
		m.fail(fmt.Errorf("%s: got %+v, want %+v", what, got, want))
	}
}

func (m *jobModel) note(what string, occurred bool) { m.reached[what] = m.reached[what] || occurred }

func (m *jobModel) find(match func(*jobCopy) bool) []*jobCopy {
	return slices.DeleteFunc(slices.Clone(m.copies), func(c *jobCopy) bool { return !match(c) })
}

func (m *jobModel) remove(match func(*jobCopy) bool) int {
	before := len(m.copies)
	m.copies = slices.DeleteFunc(m.copies, match)
	return before - len(m.copies)
}

// take removes a copy, and reports whether it was still there.
func (m *jobModel) take(c *jobCopy) bool {
	return m.remove(func(other *jobCopy) bool { return other == c }) > 0
}

func located(owner string, states ...jobState) func(*jobCopy) bool {
	return func(c *jobCopy) bool { return c.owner == owner && slices.Contains(states, c.state) }
}

func holdsID(j *modelJob) func(*jobCopy) bool {
	return func(c *jobCopy) bool { return c.hasID && c.id == j.id && c.exchange == j.exchange && c.key == j.key }
}

func (m *jobModel) countIDs() int { return len(m.find(func(c *jobCopy) bool { return c.hasID })) }

// settings merges the first policy of each class that applies to a queue.
func (m *jobModel) settings(queue string) (header, overflow string) {
	ranked := slices.SortedFunc(maps.Values(m.policies), func(a, b jobPolicy) int {
		return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(a.name, b.name))
	})
	taken := map[bool]bool{}
	for _, p := range ranked {
		forWork := p.combinable && p.overflow == ""
		if strings.Contains(p.queues, queue[1:]) && !taken[forWork] {
			taken[forWork] = true
			header, overflow = cmp.Or(header, p.header), cmp.Or(overflow, p.overflow)
		}
	}
	m.note("two policies combine", len(taken) == 2)
	return header, overflow
}

// fullMode returns the overflow mode of a full queue, or "".
func (m *jobModel) fullMode(queue string) string {
	if len(m.find(located(queue, jobQueued))) < jobQueueLength {
		return ""
	}
	_, overflow := m.settings(queue)
	return overflow
}

func (m *jobModel) isEarly(j *modelJob, queue string) bool {
	header, _ := m.settings(queue)
	return header == "eta" && j.delay == 0 && j.eta >= m.now && (!j.lacksOffset || m.level >= feature.ScheduledJobs)
}

func (m *jobModel) destinations(j *modelJob) []string {
	if j.exchange == "" && m.queues[j.key] != nil {
		return []string{j.key}
	}
	return slices.Sorted(maps.Keys(m.bound[j.exchange]))
}

// plan returns the copies of a job that would wait, and the queues that would get it at once.
func (m *jobModel) plan(j *modelJob) (waiting []*jobCopy, direct []string) {
	if j.delay > 0 {
		return []*jobCopy{{modelJob: j, state: jobDelayed, owner: j.exchange, due: m.now + j.delay}}, nil
	}
	for _, q := range m.destinations(j) {
		if m.isEarly(j, q) {
			waiting = append(waiting, &jobCopy{modelJob: j, state: jobScheduled, owner: q, due: j.eta + 1})
		} else {
			direct = append(direct, q)
		}
	}
	switch {
	case m.level >= feature.ScheduledJobs:
		return waiting, direct
	case len(waiting) > 0 && len(direct) == 0:
		return []*jobCopy{{modelJob: j, state: jobDelayed, owner: j.exchange, due: j.eta + 1}}, nil
	}
	return nil, m.destinations(j)
}

// enqueue offers a job to a queue, and reports whether that accepts it.
func (m *jobModel) enqueue(j *modelJob, queue string, marked, checked bool) bool {
	c := &jobCopy{modelJob: j, state: jobQueued, owner: queue, marked: marked && m.level >= feature.ScheduledJobs}
	switch mode := m.fullMode(queue); {
	case checked || mode == "":
	case mode == "reject-publish":
		return false
	default:
		c.state = jobDying
	}
	m.copies = append(m.copies, c)
	return c.state == jobQueued
}

func (m *jobModel) hasExchange(name string) bool { return name == "" || m.bound[name] != nil }

// publish returns the code and the number of copies. checked says that a transaction has checked
// the limits.
func (m *jobModel) publish(j *modelJob, checked bool) (code Code, routed int) {
	if !m.hasExchange(j.exchange) {
		return NotFound, 0
	}
	waiting, direct := m.plan(j)
	if j.id != "" && len(waiting) > 0 {
		holders := m.find(holdsID(j))
		more := len(waiting) - len(holders)
		yields := len(holders) > 0 && j.origin != "" && j.origin != holders[0].origin
		if !checked && !yields && m.maxIDs > 0 && more > 0 && m.countIDs()+more > m.maxIDs {
			m.note("the limit refuses an ID", true)
			return QueueFull, 0
		}
		m.note("a copied ID yields", yields)
		if !yields {
			m.note("several copies are replaced", m.remove(holdsID(j)) > 1)
		}
		for _, c := range waiting {
			c.hasID = !yields
		}
	}
	m.copies, routed = append(m.copies, waiting...), len(waiting)
	for _, q := range direct {
		header, _ := m.settings(q)
		if m.enqueue(j, q, header != "", checked) {
			routed++
		} else {
			code = QueueFull
		}
	}
	return code, routed
}

// commit accepts the outcome of a transaction if the limits can explain it.
func (m *jobModel) commit(jobs []*modelJob, code Code) {
	mayRefuse, before := false, m.countIDs()
	for _, j := range jobs {
		if !m.hasExchange(j.exchange) {
			wantSame(m, "transaction", code, NotFound)
			return
		}
		waiting, direct := m.plan(j)
		mayRefuse = mayRefuse || j.id != "" && len(waiting) > 0 && m.maxIDs > 0
		for _, q := range direct {
			_, overflow := m.settings(q)
			mayRefuse = mayRefuse || overflow != ""
		}
	}
	if code == QueueFull && mayRefuse {
		return
	}
	wantSame(m, "transaction", code, OK)
	for _, j := range jobs {
		m.publish(j, true)
	}
	if m.maxIDs > 0 && m.countIDs() > max(before, m.maxIDs) {
		m.fail(fmt.Errorf("a transaction has left %d IDs, with a limit of %d", m.countIDs(), m.maxIDs))
	}
}

func (m *jobModel) release(c *jobCopy) {
	if m.now < c.due || !m.take(c) {
		return
	}
	if c.state == jobScheduled {
		_, overflow := m.settings(c.owner)
		m.note("a due job is dead-lettered", !m.enqueue(c.modelJob, c.owner, true, overflow != "reject-publish-dlx"))
		m.note("a job outlives its exchange", !m.hasExchange(c.exchange))
		return
	}
	queues := m.destinations(c.modelJob)
	if slices.ContainsFunc(queues, func(q string) bool { return m.fullMode(q) == "reject-publish" }) {
		again := *c
		again.due = m.now + 1000
		m.copies = append(m.copies, &again)
		return
	}
	m.note("a job of the earlier level is released", c.delay == 0 && m.level >= feature.ScheduledJobs)
	for _, q := range queues {
		m.enqueue(c.modelJob, q, true, false)
	}
}

// schedule reports whether a queued copy becomes a scheduled one.
func (m *jobModel) schedule(c *jobCopy) bool {
	if m.level < feature.ScheduledJobs || !m.isEarly(c.modelJob, c.owner) || !m.take(c) {
		return false
	}
	m.note("a queued job is scheduled", true)
	m.copies = append(m.copies, &jobCopy{modelJob: c.modelJob, state: jobScheduled, owner: c.owner, due: c.eta + 1})
	return true
}

func (m *jobModel) deleteQueue(name string) {
	m.remove(located(name, jobQueued, jobScheduled, jobDying))
	delete(m.queues, name)
	for _, queues := range m.bound {
		delete(queues, name)
	}
}

func (m *jobModel) deleteExchange(name string) {
	m.remove(located(name, jobDelayed))
	delete(m.bound, name)
}
