package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/spool"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm"
)

const (
	// pauseFactor is the ratio of the pause after a reconcile to its duration.
	pauseFactor       = 4
	maxHistory        = 4096 // statuses of finished and deleted shovels
	keepHistory       = time.Hour
	logBurst          = 20
	defaultMemory     = 256 << 20
	defaultMaxMessage = 128 << 20
)

// Config configures a Runner. MaxMessage and Memory may be 0 for their defaults.
type Config struct {
	Broker     *broker.Broker
	Dial       func(ctx context.Context, address string) (net.Conn, error)
	Logger     *slog.Logger
	Version    string
	MaxMessage uint64       // largest body that is taken from a remote source, in bytes
	Memory     int          // bytes for the messages that all shovels hold
	Spool      *spool.Spool // for deliveries beyond Memory; may be nil
	Disabled   bool         // shovels and links are listed as stopped, and never connect

	// Managed, which may be nil, lists the managed shovels whenever the parameters may have changed. One
	// keeps running while its pointer is listed, which must not outlast a leadership. Calls do not overlap.
	Managed func(broker.ParameterWatch) []*Managed

	// Unwritten and MaxUnwritten, which may be 0, are those of broker.Watermarks.
	Unwritten    func() uint64
	MaxUnwritten int64
}

// checkSize refuses a body from a remote source by its declared size.
func (c *Config) checkSize(body int) error {
	if uint64(body) > c.MaxMessage {
		return fmt.Errorf("its body of %d bytes exceeds this cluster's limit of %d", body, c.MaxMessage)
	}
	return c.Broker.CheckBodySize(uint64(body))
}

// Runner keeps one shovel running for each shovel parameter while its node is the leader. Safe for
// concurrent use.
type Runner struct {
	config          Config
	memory          memory
	admission       *admission
	uploads         uploadGate
	smallBodies     *connio.Pool           // see storedBodies
	defined         atomic.Pointer[[]*job] // as of the last reconcile
	held            atomic.Bool            // likewise
	failures, stops ratelog.Limiter
	leftovers       leftovers
	work            sync.WaitGroup

	mu      sync.Mutex
	closed  bool         // guarded by mu, as are the following fields
	jobs    map[key]*job // the latest job of each name
	access  uint64       // ParameterWatch.AccessChanges at the last reconcile
	history []Status     // oldest first

	standings map[fsm.ParameterInfo]*standing
}

type key struct {
	vhost   uint64
	name    string
	managed bool
}

// job is the goroutine of one shovel.
type job struct {
	parameter fsm.ParameterInfo
	managed   *Managed              // may be nil
	watch     broker.ParameterWatch // identifies the leadership
	status    *tracker
	queue     *exchangeQueue // nil unless the source is an exchange
	stopCause string         // why the shovel must not run; "" if it may
	held      bool           // see HeldReason
	stop      context.CancelFunc
	done      chan struct{}
	stopped   bool // guarded by Runner.mu
}

// New returns a Runner.
func New(c Config) *Runner {
	c.MaxMessage = min(cmp.Or(c.MaxMessage, defaultMaxMessage), fsm.MaxBody)
	c.Memory = cmp.Or(c.Memory, defaultMemory)
	return &Runner{config: c, memory: memory{limit: c.Memory, vhosts: map[uint64]usage{}},
		uploads:     uploadGate{unwritten: c.Unwritten, limit: c.MaxUnwritten / 2},
		smallBodies: connio.NewPool(func() int64 { return int64(c.Memory) }, nil),
		admission:   newAdmission(maxRunning), jobs: map[key]*job{},
		failures: ratelog.Limiter{Burst: logBurst}, stops: ratelog.Limiter{Burst: logBurst}}
}

// Run starts and stops shovels until ctx ends. It then stops all of them and waits for them.
func (r *Runner) Run(ctx context.Context) {
	defer r.work.Wait()
	for {
		leadershipChanged := r.config.Broker.Changed()
		r.mu.Lock()
		closed, began := ctx.Err() != nil, time.Now()
		r.closed = closed
		watch := r.reconcile()
		r.mu.Unlock()
		if closed {
			return
		}
		_ = sleep(ctx, min(pauseFactor*time.Since(began), time.Second))
		select {
		case <-leadershipChanged:
		case <-watch.Changed():
		case <-ctx.Done():
		}
	}
}

// reconcile makes the jobs match the parameters. The caller holds mu.
func (r *Runner) reconcile() (watch broker.ParameterWatch) {
	if !r.closed {
		watch = r.config.Broker.WatchParameters()
	}
	access := watch.AccessChanges()
	shovels := watch.Shovels()
	jobs, defined := make([]*job, len(shovels)), make(map[*job]bool, len(shovels))
	for i := range shovels {
		jobs[i] = r.update(&shovels[i], watch, access != r.access)
	}
	jobs = append(jobs, r.updateManaged(watch, access != r.access)...)
	for _, j := range jobs {
		defined[j] = true
	}
	r.access = access
	r.defined.Store(&jobs)
	r.held.Store(watch.State() != nil && watch.State().LinksHeld())
	for _, j := range r.jobs {
		if !defined[j] {
			j.stopped = true
			j.stop()
		}
	}
	return watch
}

// update returns the job of a shovel, which it replaces if necessary. The caller holds mu.
func (r *Runner) update(p *fsm.ShovelInfo, watch broker.ParameterWatch, accessChanged bool) *job {
	j := r.jobs[key{p.Vhost.Number, p.Name, false}]
	current := j != nil && !j.stopped && j.watch == watch && j.parameter.Value == p.Value && !j.released() &&
		!j.queue.forgotten()
	var status Status
	if !current {
		status.Spec, _ = spec.Parse(p.Value) // the job reports the error
	} else if status = j.status.recorded(); !accessChanged && sameRecord(status.info, p) {
		return j
	}
	revocation, cause := assess(watch, p, status.Spec)
	switch {
	case !current:
		j = r.start(p.ParameterInfo, nil, watch, status.Spec, cause, new(progress))
	case j.stopCause != cause:
		j = r.start(p.ParameterInfo, nil, watch, status.Spec, cause, j.status.progress)
	}
	j.status.describe(new(*p), revocation)
	return j
}

// start replaces the job of a parameter. The new one waits for its predecessor, so that messages
// stay in order. definition is nil if the value is invalid. The caller holds mu.
func (r *Runner) start(p fsm.ParameterInfo, m *Managed, watch broker.ParameterWatch, definition *spec.Spec,
	stopCause string, counts *progress) *job {
	k, kind, label := key{p.Vhost.Number, p.Name, m != nil}, "shovel", slog.String("shovel", p.Name)
	if m != nil {
		k.name, kind, label = m.ID, "federation link", slog.String("link", m.Title)
	}
	status := Status{Vhost: p.Vhost, Name: k.name, Spec: definition, State: Starting, Since: time.Now(),
		StopCause: stopCause}
	var invalid error
	if definition == nil {
		_, invalid = spec.Parse(p.Value)
	} else {
		status.SourceURI = definition.Source.URIs[0].String()
		status.DestinationURI = definition.Destination.URIs[0].String()
	}
	if stopCause != "" {
		invalid = errors.New("stopped: " + stopCause + "; " + SetAgain(p.Component))
	}
	if r.config.Disabled {
		invalid = errors.New("stopped: the leader runs with --no-links")
	}
	// The hold is read after the parameter, so it cannot be from before the restore that set both.
	held := invalid == nil && watch.State().LinksHeld()
	if held {
		status.State, status.Reason = Terminated, HeldReason
	}
	running, stop := context.WithCancel(context.Background())
	j := &job{parameter: p, managed: m, watch: watch, stopCause: stopCause, held: held, stop: stop, done: make(chan struct{}),
		status: &tracker{kind: kind, status: status, log: r.config.Logger.With("vhost", p.Vhost.Name, label),
			failures: &r.failures, progress: counts}}
	if definition != nil && definition.Source.Exchange != "" {
		j.queue = &exchangeQueue{from: &definition.Source, log: j.status.log, binding: newBinding(),
			store: positionStore{watch: watch, parameter: &j.parameter, progress: counts}}
	}
	previous := r.jobs[k]
	if previous != nil {
		previous.stop()
	}
	r.jobs[k] = j
	r.work.Go(func() {
		defer close(j.done)
		defer stop()
		if previous != nil {
			<-previous.done
		}
		if j.queue != nil {
			j.queue.load()
			if held {
				j.queue.binding.record(errors.New(HeldReason))
			} else if invalid != nil {
				j.queue.binding.record(invalid)
			}
		}
		if invalid != nil {
			j.status.failed(invalid)
		}
		finished := invalid == nil && !held && r.runShovel(running, j, definition)
		if !finished {
			<-running.Done() // a shovel that has failed stays listed
		}
		r.retire(k, j, finished, r.releaseQueue(j, finished))
	})
	return j
}

// runShovel runs a job, and reports whether it reached its limit.
func (r *Runner) runShovel(running context.Context, j *job, definition *spec.Spec) (finished bool) {
	s := &shovel{admission: r.admission, uploads: &r.uploads, watch: j.watch, config: &r.config, memory: &r.memory,
		bodies:    storedBodies{r.config.Broker.DeliveryPool(), r.smallBodies, j.parameter.Vhost, r.config.Broker.ReserveIncoming},
		parameter: j.parameter, spec: definition, status: j.status, managed: j.managed, queue: j.queue}
	if j.managed != nil { // it has no position, and without a queue's name the reader needs none
		s.stream = &streamReader{from: &definition.Source, store: new(positionStore), now: r.config.Broker.Now}
	} else {
		s.stream = newStreamReader(&definition.Source,
			&positionStore{watch: j.watch, parameter: &j.parameter, copies: definition.Destination.StreamCursor != "",
				progress: j.status.progress},
			r.config.Broker.Now, j.status.log)
	}
	if finished = s.run(running); finished {
		s.deleteParameter(running)
	}
	return finished
}

// retire removes a job that has ended, and keeps its status if its definition is gone.
func (r *Runner) retire(k key, j *job, finished bool, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.jobs[k] != j {
		return
	}
	delete(r.jobs, k)
	if k.managed || r.closed || r.config.Broker.WatchParameters() != j.watch {
		return
	}
	state := Deleted
	if finished {
		state = Finished
		r.reconcile() // the same definition may have been set again
	}
	j.status.waiting.Store(false)
	j.status.set(state, reason)
	status := j.status.snapshot()
	status.info = nil
	r.stops.Info(j.status.log, "shovel stopped", "state", state, "forwarded", status.Forwarded, "dropped", status.Dropped)
	r.history = slices.DeleteFunc(r.history, func(s Status) bool { return s.key() == k })
	r.history = append(slices.Delete(r.history, 0, max(len(r.history)+1-maxHistory, 0)), status)
}

func (s *Status) key() key { return key{s.Vhost.Number, s.Name, false} }

// Statuses lists the defined shovels, sorted by vhost and name. With ended, it adds those that
// have finished or were deleted on this node within the last hour. It fails unless this node is
// serving.
func (r *Runner) Statuses(ended bool) ([]Status, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	watch := r.reconcile()
	if watch == (broker.ParameterWatch{}) {
		return nil, r.config.Broker.Refusal()
	}
	var list []Status
	for k, j := range r.jobs {
		if k.managed {
			continue
		}
		s := j.status.snapshot()
		if j.stopped {
			s.State = Stopping
		}
		if ended || !j.stopped {
			list = append(list, s)
		}
	}
	r.history = slices.DeleteFunc(r.history, func(s Status) bool { return time.Since(s.Since) > keepHistory })
	for _, s := range r.history {
		if ended && r.jobs[s.key()] == nil {
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Vhost.Name, b.Vhost.Name), cmp.Compare(a.Name, b.Name))
	})
	return list, nil
}

// Restart reconnects a shovel, keeping its counts. It reports whether the shovel is defined.
func (r *Runner) Restart(vhost fsm.VhostInfo, name string) bool {
	return r.restart(key{vhost.Number, name, false})
}

func (r *Runner) restart(k key) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reconcile()
	j := r.jobs[k]
	if j == nil || j.stopped {
		return false
	}
	r.start(j.parameter, j.managed, j.watch, j.status.recorded().Spec, j.stopCause, j.status.progress)
	r.reconcile()
	return true
}
