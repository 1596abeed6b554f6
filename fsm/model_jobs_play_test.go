package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// jobClockOffset is the distance of real time from the cluster clock.
const jobClockOffset = 1_800_000_000_000

// jobHistory applies random entries to a jobModel and two machines, of which the second goes
// through snapshots.
type jobHistory struct {
	*jobModel
	t             *rapid.T
	rand          *rand.Rand
	first, second *Machine
	steps         stepLedger
	plant         jobFault // may be nil
	index         uint64
	jobs          int
	wake          int64 // the leader's timer for releases, as the reported deadlines set it; 0 if unset

	// These describe the next entry.
	commands []Command
	effects  []func(Result) // update the model; may be nil
	rereads  bool           // the leader asks for the next release afterwards
	moves    bool
}

// jobFault returns what a faulty machine does instead of a command, or nil. The first result
// counts.
type jobFault func(*Machine, Command) []Command

func (h *jobHistory) add(c Command, effect func(Result)) {
	h.commands, h.effects = append(h.commands, c), append(h.effects, effect)
}

func (h *jobHistory) Applied(a Applied) bool {
	for _, d := range a.Deadlines {
		if d.Release != 0 && (h.wake == 0 || d.Release < h.wake) {
			h.wake = d.Release
		}
	}
	return true
}

// apply applies the next entry, and checks the state.
func (h *jobHistory) apply() {
	h.index++
	var b Batch
	b.Begin(1, h.index, h.now, 0)
	positions, n := make([]int, len(h.commands)), 0
	for i, c := range h.commands {
		actual := []Command{c}
		if h.plant != nil {
			if instead := h.plant(h.first, c); instead != nil {
				actual = instead
			}
		}
		for _, c := range actual {
			b.Append(c)
		}
		positions[i], n = n, n+len(actual)
	}
	entry := b.Finish()
	h.first.SetWatch(h.steps.watch(h.t, 1))
	results, err := h.first.Apply(h.index, 1, bytes.Clone(entry))
	_, otherErr := h.second.Apply(h.index, 1, bytes.Clone(entry))
	must(h.t, err, otherErr)
	for i, effect := range h.effects {
		h.t.Logf("entry %d at %d: %T %+v: %+v", h.index, h.now, h.commands[i], h.commands[i], results[positions[i]])
		if effect != nil {
			effect(results[positions[i]])
		}
	}
	if h.rereads {
		h.wake = h.first.NextRelease(1)
	}
	h.commands, h.effects, h.rereads, h.moves = nil, nil, false, false
	_, hash := h.first.Hash()
	_, otherHash := h.second.Hash()
	wantSame(h.jobModel, "hash after snapshots", otherHash, hash)
	h.steps.check(h.t, h.first)
	for _, m := range []*Machine{h.second, h.first} {
		checkHash(h.t, m)
		checkDerived(h.t, stateOf(m))
		checkConservation(h.t, stateOf(m))
		h.checkCopies(m)
		h.checkCounts(m)
	}
}

// checkCopies requires each copy to be in its place exactly once, and to wait until its due time.
func (h *jobHistory) checkCopies(m *Machine) {
	missing := map[string]*jobCopy{}
	for _, c := range h.copies {
		missing[c.String()] = c
	}
	found := func(state jobState, owner string, queue uint64, stored Message) {
		got := &jobCopy{modelJob: &modelJob{body: string(stored.Body)}, state: state, owner: owner, due: stored.Expires}
		c := missing[got.String()]
		if c == nil {
			h.fail(fmt.Errorf("unexpected copy: %v; want %v", got, h.find(func(c *jobCopy) bool { return c.body == got.body })))
			return
		}
		delete(missing, got.String())
		c.queue, c.stored = queue, stored
		if c.marked && c.id != "" && releasedMark(stored) == c.origin {
			h.fail(fmt.Errorf("%v without a new x-delay-released", c))
		}
	}
	read := func(state jobState, owner string, queue uint64) {
		list, _, err := m.Read(queue, 1, 1000, 1<<20, nil)
		h.fail(err)
		for _, stored := range list {
			found(state, owner, queue, stored)
		}
	}
	for name, q := range h.queues {
		read(jobQueued, name, q.number)
		for _, part := range m.ScheduleQueues(q.number) {
			read(jobScheduled, name, part.Number)
		}
		dying, err := m.ReadDying(q.number, 0, DyingSet{}, 1000, 1<<20)
		h.fail(err)
		for _, dead := range dying {
			found(jobDying, name, q.number, Message{Body: dead.Body, Properties: dead.Properties})
		}
	}
	for _, exchange := range []string{"", "tasks", "amq.fanout"} {
		if q, ok := m.DelayQueue(1, exchange); ok {
			read(jobDelayed, exchange, q.Number)
		}
	}
	if len(missing) > 0 {
		h.fail(fmt.Errorf("lost copies: %q", slices.Sorted(maps.Keys(missing))))
	}
}

// checkCounts also requires the leader to wake up for each job that has capacity.
func (h *jobHistory) checkCounts(m *Machine) {
	for name, q := range h.queues {
		info, _ := m.QueueByNumber(q.number)
		wantSame(h.jobModel, "messages of "+name, int(info.Messages), len(h.find(located(name, jobQueued))))
		wantSame(h.jobModel, "scheduled jobs of "+name, int(info.Scheduled), len(h.find(located(name, jobScheduled))))
		wantSame(h.jobModel, "pause of "+name, m.DeliveryRules(q.number).Paused, q.paused)
	}
	delayed, waiting := map[string]uint64{}, uint64(0)
	for _, c := range h.find(func(c *jobCopy) bool { return c.due != 0 }) {
		delayed[c.exchange]++
		waiting++
		if c.state == jobScheduled && h.fullMode(c.owner) == "reject-publish" {
			h.note("a due job waits for capacity", c.due <= h.now)
		} else if next := m.NextRelease(1); min(next, h.wake) == 0 || max(next, h.wake) > max(c.due, h.now) {
			h.fail(fmt.Errorf("%v, but the next release is at %d, and reported for %d", c, next, h.wake))
		}
	}
	wantSame(h.jobModel, "waiting jobs by exchange", fmt.Sprint(m.Delayed(1)), fmt.Sprint(delayed))
	wantSame(h.jobModel, "waiting jobs", m.Totals().Waiting, waiting)
	wantSame(h.jobModel, "IDs", stateOf(m).delayIDs.Len(), h.countIDs())
}

// playJobs plays one history, at whose end every job must have arrived. It returns the first
// violation.
func playJobs(t *rapid.T, reached map[string]bool, plant jobFault) error {
	mem := vfs.NewMem()
	snapshots := openSnapshots(t, mem, "/data/snapshots", 2)
	options := Options{Files: mem, Dir: "/data/messages", CollectRecords: 10, IndexMemoryMessages: 1, BodyMemory: 1}
	h := &jobHistory{t: t, steps: stepLedger{}, plant: plant, second: New(options)}
	h.first = New(Options{Observer: h})
	// Rapid's own draws prefer small values, and would rarely combine the later steps.
	h.rand = rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), rapid.Uint64().Draw(t, "stream")))
	h.jobModel = &jobModel{now: 1000, level: pickOne[uint16](h, feature.ScheduledJobs-1, feature.ScheduledJobs),
		queues: map[string]*jobTarget{}, bound: map[string]map[string]bool{"amq.fanout": {}},
		policies: map[string]jobPolicy{}, reached: reached}
	for _, c := range raiseTo(h.level) {
		h.add(c, nil)
	}
	h.add(ClockOffset{Offset: jobClockOffset, Min: jobClockOffset, Max: jobClockOffset, First: true}, nil)
	for _, q := range jobQueueNames {
		h.declare("tasks", q)
	}
	h.putPolicy(jobPolicy{name: "p1", queues: pickOne(h, "012", "12"), header: "eta"})
	h.apply()
	var steps []func(*jobHistory)
	for _, s := range jobSteps {
		steps = append(steps, slices.Repeat([]func(*jobHistory){s.draw}, s.weight)...)
	}
	for entries := 0; entries < 40 && h.err == nil; entries++ {
		if h.rand.IntN(8) == 0 {
			h.second = transferState(t, h.second, snapshots, mem, options, h.index)
			_, err := VerifyExport(bytes.NewReader(exportOf(t, h.second)))
			h.fail(err)
		}
		h.now += pickOne[int64](h, 0, 0, 1, 10, 100, 400)
		for range 1 + h.rand.IntN(4) {
			steps[h.rand.IntN(len(steps))](h)
		}
		h.apply()
	}
	for h.err == nil && slices.ContainsFunc(h.copies, func(c *jobCopy) bool { return c.state != jobDying }) {
		h.now += 5000
		h.releaseDue()
		for _, c := range h.find(func(c *jobCopy) bool { return c.state == jobQueued }) {
			h.settle(c, Acknowledge)
		}
		if len(h.commands) == 0 {
			h.fail(fmt.Errorf("jobs never arrive: %v", h.copies))
		}
		h.apply()
	}
	return h.err
}

// TestScheduledJobsEqualModel combines due times, IDs, pauses, and changes of policies and routes.
func TestScheduledJobsEqualModel(t *testing.T) {
	reached := map[string]bool{}
	for range scaled(2, 20) {
		rapid.Check(t, func(t *rapid.T) { must(t, playJobs(t, reached, nil)) })
		advanceSeed(t)
	}
	for what, occurred := range reached {
		if !occurred {
			t.Errorf("no history has the case that %s", what)
		}
	}
}

// rewriteJobs is a fault that replaces bytes in the properties of publishes.
func rewriteJobs(from, to string) jobFault {
	return func(_ *Machine, c Command) []Command {
		p, ok := c.(*Publish)
		if !ok {
			return nil
		}
		changed := *p
		changed.Properties = bytes.ReplaceAll(p.Properties, []byte(from), []byte(to))
		return []Command{&changed}
	}
}

// discardJobsAfter is a fault by which one kind of command deletes the scheduled jobs of an
// exchange.
func discardJobsAfter[T Command](m *Machine, c Command) []Command {
	if _, ok := c.(T); !ok {
		return nil
	}
	commands := []Command{c}
	for _, part := range m.ExchangeScheduleQueues(1, "tasks") {
		commands = append(commands, &DeleteMessages{Queue: part.Number, Runs: []Run{{From: 1, To: MaxScheduledSequence}}})
	}
	return commands
}

func ignorePause(_ *Machine, c Command) []Command {
	if pause, ok := c.(PauseQueue); ok {
		return []Command{PauseQueue{Queue: pause.Queue}}
	}
	return nil
}

func TestJobModelFindsPlantedFaults(t *testing.T) {
	for name, c := range map[string]struct {
		plant     jobFault
		violation string
	}{
		"pause is ignored":            {ignorePause, "lost copies"},
		"offset is misread":           {rewriteJobs("+02:00", "+03:00"), "is queued in"},
		"copied ID replaces a job":    {rewriteJobs("x-delay-released", "y-delay-released"), "lost copies"},
		"deleted policy drops jobs":   {discardJobsAfter[DeletePolicy], "lost copies"},
		"deleted exchange drops jobs": {discardJobsAfter[DeleteExchange], "lost copies"},
		"deleted binding drops jobs":  {discardJobsAfter[DeleteBinding], "lost copies"},
		"restart of nodes drops jobs": {discardJobsAfter[DropTransient], "lost copies"},
	} {
		t.Run(name, func(t *testing.T) {
			play := rapid.Custom(func(t *rapid.T) string { return fmt.Sprint(playJobs(t, map[string]bool{}, c.plant)) })
			for seed := range 200 {
				if found := play.Example(seed); strings.Contains(found, c.violation) {
					t.Logf("found with seed %d: %s", seed, found)
					return
				}
			}
			t.Error("the planted fault was not detected")
		})
	}
}
