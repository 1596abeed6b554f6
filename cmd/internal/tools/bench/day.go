package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

const (
	// maxDay bounds the light traffic of a day.
	maxDay = 24 * time.Hour
	// minDayTimeout is the least limit for a request, because a broker may answer a purge only
	// after it has deleted the files.
	minDayTimeout = 2 * time.Minute
	// clientWarmUp keeps the start of the light clients out of the idle phase.
	clientWarmUp = time.Second
)

// Day is a series of events on one cluster, during which light traffic is measured.
type Day struct {
	// Parts has "day" for all events, or names from DayParts. Their order does not matter.
	Parts        []string `json:"parts"`
	BacklogBytes int64    `json:"backlog_bytes"` // of the backlogs that are consumed and purged
}

// Workload returns the light traffic that runs throughout the day.
func (d *Day) Workload() Workload {
	w := Workload{"day", "light traffic during housekeeping on one cluster", lightBeside(nil)}
	w.Day = d
	return w
}

func (d *Day) selects(part string) bool {
	return slices.Contains(d.Parts, "day") || slices.Contains(d.Parts, part)
}

// DayParts returns the names of the parts of a day that can run alone, in their order.
func DayParts() (names []string) {
	for _, p := range dayParts {
		names = append(names, p.name)
	}
	return names
}

// DayCluster is a local cluster that can go through a Day.
type DayCluster interface {
	Cluster
	// Dir returns the directory that holds a node's files.
	Dir(node int) string
	StopNode(node int)
	// CatchUp starts a stopped node, and waits until it has caught up with a queue. A Warren node
	// must need a snapshot for that.
	CatchUp(ctx context.Context, node int, queue string) error
	// IsWarren reports whether Backup, SetTrashTime and Metric are supported.
	IsWarren() bool
	// Backup takes a backup from a node, and discards it.
	Backup(ctx context.Context, node int) error
	// SetTrashTime sets how long the trash keeps an entry, if the release has a trash.
	SetTrashTime(ctx context.Context, leader int, d time.Duration) error
	Metric(ctx context.Context, node int, series string) (float64, error)
}

func (o *Options) checkDay() error {
	_, local := o.Cluster.(DayCluster)
	switch {
	case !local:
		return errors.New("this workload stops a node, so it requires a local cluster (--local 3)")
	case o.Day.BacklogBytes < bulkSize:
		return errors.New("--backlog-bytes must be at least 64 KiB")
	}
	return nil
}

// dayRun holds the state of one Day.
type dayRun struct {
	o       Options
	cluster DayCluster
	light   *run

	// The leader also leads the bulk queues, and the absentee is the follower that is stopped.
	leader, follower, absentee int
	urls                       []string // of all nodes

	term   float64 // Warren's Raft term at the end of the last phase
	phases []Phase
}

// runDay is Run for a Day. It deletes no light queue, because the cluster is used only once.
func runDay(ctx context.Context, o Options) (Result, error) {
	all, ok := o.Protocol.(*AMQP)
	if !ok || all.TLS != nil || len(all.URLs) < 3 {
		return Result{}, errors.New("a day requires three nodes and AMQP 0-9-1, without --tls")
	}
	o.Timeout = max(o.Timeout, minDayTimeout)
	d := &dayRun{o: o, cluster: o.Cluster.(DayCluster), urls: all.URLs}
	if err := d.assignRoles(ctx); err != nil {
		return Result{}, err
	}
	lightClients := d.clientsOf(d.leader, d.follower)
	lightClients.CoalesceWrites = all.CoalesceWrites
	o.Protocol = lightClients
	d.light = newRun(o)
	if err := d.runWithLightTraffic(ctx); err != nil {
		return Result{}, err
	}
	if n := lightClients.disconnected.Load(); n > 0 {
		d.light.fail(fmt.Errorf("%d light clients lost their connection", n))
	}
	result := Result{Seconds: d.now().Seconds(), Phases: d.phases}
	for i := range result.Phases { // now including the messages that arrived after their phase
		d.light.timeline.summarize(&result.Phases[i])
	}
	d.light.fill(&result)
	result.ConfirmedPerSecond = float64(result.Confirmed) / result.Seconds
	result.ConsumedPerSecond = float64(result.Delivered) / result.Seconds
	return result, checkRunning(d.processesThatStay())
}

func (d *dayRun) processesThatStay() []int {
	return slices.Delete(slices.Clone(d.o.Servers), d.absentee, d.absentee+1)
}

// assignRoles finds the leader. With RabbitMQ, that is the first node, which declares the queue.
func (d *dayRun) assignRoles(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, d.o.Timeout)
	defer cancel()
	const queue = "warren-bench-leader"
	if err := d.clientsOf(0).Declare(ctx, Topology{Queues: []string{queue}}); err != nil {
		return err
	}
	if d.leader, err = d.cluster.LeaderNode(ctx, queue); err != nil {
		return err
	}
	d.follower, d.absentee = (d.leader+1)%len(d.urls), (d.leader+2)%len(d.urls)
	_, err = d.countElections(ctx)
	return err
}

// clientsOf returns a driver that connects only to the given nodes.
func (d *dayRun) clientsOf(nodes ...int) *AMQP {
	a := &AMQP{Quorum: true}
	for _, node := range nodes {
		a.URLs = append(a.URLs, d.urls[node])
	}
	return a
}

func (d *dayRun) runWithLightTraffic(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := d.light
	if _, err := r.declare(ctx); err != nil {
		return err
	}
	r.begin, r.timeline = time.Now(), &timeline{}
	stopConsumers, err := r.startConsumers(ctx)
	defer stopConsumers()
	if err != nil {
		return err
	}
	publishers, err := r.openPublishers(ctx)
	if err != nil {
		return err
	}
	awaitConfirms := r.startPublishers(ctx, publishers, maxDay)
	err = d.runParts(ctx)
	r.endPublishing()
	abandon := time.AfterFunc(drainTimeout, cancel)
	awaitConfirms()
	abandon.Stop()
	if err == nil {
		r.awaitDeliveries(ctx)
	}
	return err
}

func (d *dayRun) runParts(ctx context.Context) error {
	poll.Sleep(ctx, clientWarmUp)
	err := d.measure(ctx, idlePhase, func(*Phase) error { return sleep(ctx, d.o.Duration) })
	if err == nil && d.cluster.IsWarren() { // the parts measure how space is freed
		err = d.cluster.SetTrashTime(ctx, d.leader, time.Second)
	}
	for _, part := range dayParts {
		if err == nil && d.o.Day.selects(part.name) {
			err = part.run(d, ctx)
		}
	}
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	return err
}

// measure runs an event as a phase. The event may narrow the phase's interval.
func (d *dayRun) measure(ctx context.Context, name string, event func(*Phase) error) error {
	d.log(name + " begins")
	p := Phase{Name: name, from: d.now()}
	err := event(&p)
	p.to = cmp.Or(p.to, d.now())
	if err == nil {
		p.Elections, err = d.countElections(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	p.to = max(p.to, p.from+minPhase)
	poll.Sleep(ctx, p.to-d.now())
	p.Began = d.light.begin.Add(p.from)
	d.light.timeline.summarize(&p)
	d.phases = append(d.phases, p)
	d.log(name + " ends: " + p.describe())
	return nil
}

// countElections returns the growth of Warren's Raft term since the last call.
func (d *dayRun) countElections(ctx context.Context) (int, error) {
	if !d.cluster.IsWarren() {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, d.o.Timeout)
	defer cancel()
	term, err := d.cluster.Metric(ctx, d.leader, "warren_raft_term")
	elections := int(term - d.term)
	d.term = term
	return elections, err
}

// now returns the time on the clock of the light messages.
func (d *dayRun) now() time.Duration { return time.Duration(d.light.now()) }

func (d *dayRun) log(line string) {
	if d.o.Log != nil {
		d.o.Log(line)
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	poll.Sleep(ctx, d)
	return ctx.Err()
}
