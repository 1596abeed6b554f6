package cli

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	loadgen "github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
	"github.com/warrenmq/warren/cmd/internal/tools/driver"
)

type bench struct {
	target
	Protocol   string        `enum:"native,amqp" default:"native" help:"Protocol spoken to --servers: native, or amqp for any AMQP 0-9-1 broker."`
	URL        []string      `name:"url" sep:"none" placeholder:"amqp://USER:PASSWORD@HOST:PORT/VHOST" help:"AMQP URL of a node (repeatable). Replaces --servers with --protocol amqp."`
	Local      int           `placeholder:"N" help:"Start a temporary local N-node cluster for each workload instead of using --servers. With --tls, it uses TLS for clients and between nodes."`
	ServeFlag  []string      `sep:"none" placeholder:"--FLAG=VALUE" help:"Pass a serve flag to the Warren nodes that bench starts (repeatable)."`
	Against    []string      `sep:"," placeholder:"rabbitmq,nats,baseline" help:"Compare Warren with these brokers on local three-node clusters."`
	Baseline   string        `placeholder:"FILE" help:"Warren binary for --against baseline, such as an earlier release. Its clients use AMQP."`
	Skip       []string      `placeholder:"COLUMN[:WORKLOAD]" help:"Leave these columns or cells out of a comparison, such as nats,rabbitmq:w7."`
	Reuse      bool          `help:"In a comparison, start RabbitMQ once for all workloads that stop no node. It idles during the other brokers' turns."`
	Repeat     int           `default:"1" help:"Number of rounds for --connect, or for --against, which reports medians."`
	Workload   string        `placeholder:"NAME" help:"Comma-separated workloads, which other flags can adjust: ${workloads}."`
	Publishers int           `placeholder:"4" help:"Number of publisher connections."`
	Consumers  int           `placeholder:"0" help:"Number of consumer connections."`
	Queues     int           `placeholder:"1" help:"Number of queues to spread the load over."`
	Size       int           `type:"size" placeholder:"256" help:"Message body size in bytes."`
	Window     int           `placeholder:"1000" help:"Maximum unconfirmed messages per publisher."`
	Duration   time.Duration `default:"5s" help:"How long to publish."`
	Rate       float64       `placeholder:"N" help:"Total messages per second (default: unlimited). Latency then counts from each message's scheduled send time. The waiting workloads and random-arrivals instead use random gaps, and count from the actual start."`
	Backlog    int           `placeholder:"N" help:"Publish N messages, then measure how fast they are consumed. Overrides --duration; ignored by named workloads other than w4 and w7."`
	Queue      string        `placeholder:"NAME" help:"Use and keep this durable queue instead of a temporary one."`
	Prefetch   int           `placeholder:"1000" help:"Prefetch count per consumer."`
	JSON       bool          `name:"json" help:"Print JSON instead of a table."`

	BacklogBytes int64 `type:"size" default:"1GB" help:"Size of the backlog that the workload day grows, consumes and purges."`

	Connect     int    `placeholder:"N" help:"Instead of publishing, connect N clients at once and measure the time until all have an open channel. AMQP clients are spread over the nodes."`
	Permissions bool   `help:"With --local, run the clients as a stored user whose permissions are look-ahead patterns."`
	Executable  string `placeholder:"FILE" help:"Warren binary for the nodes that bench starts (default: this one)."`

	FsyncDelay time.Duration `placeholder:"DURATION" help:"Add this time to every fsync of the brokers that bench starts (Linux only). Workloads that wait for each answer then report their fsyncs in series."`
	LinkDelay  time.Duration `placeholder:"DURATION" help:"Add this time to every round trip between the Warren nodes that bench starts, half in each direction."`

	CoalesceWrites bool `help:"Batch the AMQP client's socket reads and writes to save CPU. An unmodified amqp091-go client does not."`

	driver *driver.Driver // nil in warren itself
}

// benchNeighbour is the second process of a mixed workload.
type benchNeighbour struct{}

// Run publishes until bench kills the process.
func (benchNeighbour) Run(ctx context.Context) error { return loadgen.RunNeighbour(ctx) }

// ballastBytes is the size of an allocation that makes the load generator's garbage collector run
// less often. It is never touched, so it uses no physical memory. Collection would take CPU from
// nodes on the same host, and amqp091-go allocates several times per message.
const ballastBytes = 32 << 20

// workloadNames lists the named workloads for help and error messages.
func workloadNames() string {
	names := []string{}
	for _, w := range slices.Concat(loadgen.Workloads, loadgen.PatternWorkloads, loadgen.Mixed) {
		names = append(names, fmt.Sprintf("%s (%s)", w.Name, w.About))
	}
	group := func(name string, of []loadgen.Workload) string {
		return fmt.Sprintf("%s (%s to %s)", name, of[0].Name, of[len(of)-1].Name)
	}
	names = append(names, group("all", loadgen.Workloads), group("waiting", loadgen.Waiting), group("mixed", loadgen.Mixed),
		fmt.Sprintf("day (light traffic during housekeeping on one cluster; %s select its phases)", strings.Join(loadgen.DayParts(), ", ")))
	return strings.Join(names, "; ")
}

// Run runs the benchmark. It fails if a message is lost or a client reports an error.
func (b *bench) Run(ctx context.Context, std Streams, d *driver.Driver) error {
	if b.driver = d; d != nil && (len(b.Against) == 0 && (b.Local == 0 || b.Protocol != "amqp") || b.Connect != 0 || b.tlsRequested()) {
		return usageErrorf("the %s client requires --against or --local with --protocol amqp, and does not support --connect or --tls", d.Name)
	}
	ballast := make([]byte, ballastBytes)
	defer runtime.KeepAlive(ballast)
	workloads, err := b.workloads()
	if err == nil {
		err = b.check(workloads)
	}
	if err != nil {
		return err
	}
	if b.Connect != 0 {
		return b.connect(ctx, std)
	}
	if len(b.Against) > 0 {
		return b.compare(ctx, std, workloads)
	}
	var results []loadgen.Result
	var failed error
	for _, w := range workloads {
		r, err := b.runWorkload(ctx, std, w)
		if err != nil {
			return err
		}
		results = append(results, r)
		if !b.JSON {
			if err := printResult(std.Out, w, r); err != nil {
				return err
			}
		}
		if failed == nil {
			failed = r.Failure()
		}
	}
	if b.JSON && len(results) == 1 {
		err = printJSON(std.Out, results[0])
	} else if b.JSON {
		err = printJSON(std.Out, map[string]any{"results": results})
	}
	return errors.Join(err, failed)
}

// check validates the flags and all workloads before any cluster is started.
func (b *bench) check(workloads []loadgen.Workload) error {
	if err := b.checkTimeout(); err != nil {
		return err
	}
	if err := b.selectProtocol(workloads); err != nil {
		return err
	}
	if b.CoalesceWrites && b.Protocol != "amqp" && len(b.Against) == 0 {
		return usageErrorf("--coalesce-writes requires --protocol amqp or --against")
	}
	if err := b.checkLocal(); err != nil {
		return err
	}
	starts := b.Local != 0 || len(b.Against) > 0
	if len(b.ServeFlag) > 0 {
		if !starts {
			return usageErrorf("--serve-flag requires --local or --against")
		}
		if err := checkServe(b.ServeFlag); err != nil {
			return usageErrorf("--serve-flag: %w", err)
		}
	}
	for _, w := range workloads {
		if w.Day != nil && (b.tlsRequested() || b.Local != 0 && b.Local < systems.Size) {
			return usageErrorf("--workload day: requires at least %d nodes, without --tls", systems.Size)
		}
		o := loadgen.Options{Load: w.Load, Duration: b.Duration, Queue: b.Queue}
		if starts {
			o.Cluster = &systems.Cluster{}
		}
		if err := o.Check(); err != nil {
			return usageErrorf("%w", err)
		}
	}
	return nil
}

// selectProtocol selects AMQP for the workloads that need it, unless that would change another workload
// or the meaning of --servers.
func (b *bench) selectProtocol(workloads []loadgen.Workload) error {
	i := slices.IndexFunc(workloads, func(w loadgen.Workload) bool { return w.NeedsAMQP() })
	mixed := slices.ContainsFunc(workloads, func(w loadgen.Workload) bool { return !w.NeedsAMQP() })
	switch {
	case i < 0:
	case b.driver != nil:
		return usageErrorf("--workload %s: the %s client does not support it", workloads[i].Name, b.driver.Name)
	case b.Permissions:
		return usageErrorf("--workload %s: cannot be combined with --permissions", workloads[i].Name)
	case b.tlsRequested() && slices.ContainsFunc(workloads, func(w loadgen.Workload) bool { return w.Neighbour != nil }):
		return usageErrorf("--workload %s: a neighbour cannot be combined with --tls", b.Workload)
	case b.Protocol == "amqp" || len(b.Against) > 0:
	case mixed || b.Local == 0 && len(b.URL) == 0:
		return usageErrorf("--workload %s: requires --protocol amqp", workloads[i].Name)
	default:
		b.Protocol = "amqp"
	}
	return nil
}

// workloads returns the selected workloads with the flags' overrides applied.
func (b *bench) workloads() ([]loadgen.Workload, error) {
	var all []loadgen.Workload
	var day *loadgen.Day // all selected phases share one cluster
	for name := range strings.SplitSeq(b.Workload, ",") {
		if name == "day" || slices.Contains(loadgen.DayParts(), name) {
			if day == nil {
				day = &loadgen.Day{BacklogBytes: b.BacklogBytes}
				all = append(all, day.Workload())
			}
			day.Parts = append(day.Parts, name)
		} else if name == "all" {
			all = append(all, loadgen.Workloads...)
		} else if name == "waiting" {
			all = append(all, loadgen.Waiting...)
		} else if name == "mixed" {
			all = append(all, loadgen.Mixed...)
		} else if w, ok := loadgen.Named(name); ok {
			all = append(all, w)
		} else {
			return nil, usageErrorf("--workload %s: unknown workload; choose from %s", name, workloadNames())
		}
	}
	for i := range all {
		l := &all[i].Load
		override(&l.Publishers, b.Publishers)
		override(&l.Consumers, b.Consumers)
		override(&l.Queues, b.Queues)
		override(&l.Size, b.Size)
		override(&l.Window, b.Window)
		override(&l.Prefetch, b.Prefetch)
		override(&l.Rate, b.Rate)
		if l.Backlog > 0 && !l.Lasting || all[i].Name == "" {
			override(&l.Backlog, b.Backlog)
		}
	}
	return all, nil
}

// override replaces a setting if its flag was given a non-zero value.
func override[T comparable](setting *T, given T) {
	var none T
	if given != none {
		*setting = given
	}
}

// runWorkload runs a workload against the given servers, or against a new cluster with --local.
func (b *bench) runWorkload(ctx context.Context, std Streams, w loadgen.Workload) (loadgen.Result, error) {
	if b.Local != 0 {
		system, err := b.localSystem(w.Lasting)
		if err != nil {
			return loadgen.Result{}, err
		}
		return b.runOnNewCluster(ctx, std, system.With(b.driver), w)
	}
	protocol, addresses, err := b.protocol()
	if err != nil {
		return loadgen.Result{}, err
	}
	o := loadgen.Options{Protocol: protocol}
	o.Servers, _ = usage.Listeners(addresses) // remote servers are not measured
	return b.measure(ctx, std, w, w.Name, o)
}

// runOnNewCluster starts a cluster, runs a workload against it and stops the cluster.
func (b *bench) runOnNewCluster(ctx context.Context, std Streams, s systems.System, w loadgen.Workload) (loadgen.Result, error) {
	cluster, err := s.Start(ctx)
	if err != nil {
		return loadgen.Result{}, err
	}
	defer cluster.Stop()
	return b.runOn(ctx, std, s.Name, cluster, w)
}

// runOn runs a workload against a cluster of the named system.
func (b *bench) runOn(ctx context.Context, std Streams, system string, cluster *systems.Cluster, w loadgen.Workload) (loadgen.Result, error) {
	o := loadgen.Options{Protocol: cluster.Protocol, Cluster: cluster, Servers: cluster.Processes()}
	if system == classicColumn {
		o.Protocol = &loadgen.AMQP{URLs: cluster.AMQP}
	}
	r, err := b.measure(ctx, std, w, system+" "+w.Name, o)
	r.FsyncDelayMS, r.LinkDelayMS = b.FsyncDelay.Seconds()*1e3, b.LinkDelay.Seconds()*1e3
	r.System, r.Version = system, cluster.Version
	return r, err
}

// measure runs a workload and shows progress if standard error is a terminal.
func (b *bench) measure(ctx context.Context, std Streams, w loadgen.Workload, title string, o loadgen.Options) (loadgen.Result, error) {
	o.Load, o.Duration, o.Queue, o.Timeout = w.Load, b.Duration, b.Queue, b.Timeout
	switch a := o.Protocol.(type) {
	case loadgen.Driven:
		a.CoalesceWrites = b.CoalesceWrites
	case *loadgen.AMQP:
		a.CoalesceWrites, a.AckEach = b.CoalesceWrites, w.AckEach
	}
	o.Log = func(line string) { fmt.Fprintf(std.Err, "%s %s: %s\n", time.Now().Format(phaseTime), title, line) }
	if w.Day == nil && isTerminal(std.Err) {
		var before uint64
		o.Progress = func(elapsed time.Duration, confirmed, consumed uint64) {
			fmt.Fprintf(std.Err, "\r\x1b[K%s %3.0f s: %d confirmed/s, %d consumed so far ", title, elapsed.Seconds(), confirmed-before, consumed)
			before = confirmed
		}
	}
	r, err := loadgen.Run(ctx, o)
	r.Workload = w.Name
	if o.Progress != nil {
		fmt.Fprintln(std.Err)
	}
	return r, b.explain(err)
}
