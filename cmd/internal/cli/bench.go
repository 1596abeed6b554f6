package cli

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	benching "github.com/warrenmq/warren/cmd/internal/bench"
	"github.com/warrenmq/warren/cmd/internal/bench/systems"
	"github.com/warrenmq/warren/cmd/internal/bench/usage"
)

type bench struct {
	target
	Protocol   string        `enum:"native,amqp" default:"native" help:"Warren's own protocol, or AMQP 0-9-1 (amqp) as RabbitMQ's Go client speaks it, to any broker. --servers are then addresses of that protocol."`
	URL        []string      `name:"url" sep:"none" placeholder:"amqp://USER:PASSWORD@HOST:PORT/VHOST" help:"With --protocol amqp, instead of --servers: a node, or several with several --url."`
	Local      int           `placeholder:"N" help:"Instead of --servers: start a cluster of N nodes on this host for each workload, in the system's folder for temporary files."`
	ServeFlag  []string      `sep:"none" placeholder:"--FLAG=VALUE" help:"A flag of serve for the nodes that are started; several with several --serve-flag."`
	Against    []string      `sep:"," placeholder:"rabbitmq,nats" help:"Start clusters of three nodes on this host, of Warren and of these, run the workloads against one after the other, and compare."`
	Repeat     int           `default:"1" help:"With --against: how often to run everything; what is printed are the medians."`
	Workload   string        `placeholder:"NAME" help:"A load with a name, several, or all of them: ${workloads}. The flags below change it."`
	Publishers int           `placeholder:"4" help:"Publishers, each with a connection of its own."`
	Consumers  int           `placeholder:"0" help:"Consumers, each with a connection of its own."`
	Queues     int           `placeholder:"1" help:"Queues that publishers and consumers are dealt out to."`
	Size       int           `type:"size" placeholder:"256" help:"Bytes of a body."`
	Window     int           `placeholder:"1000" help:"Unconfirmed publishes of each publisher."`
	Duration   time.Duration `default:"5s" help:"How long to publish."`
	Rate       float64       `placeholder:"N" help:"Publishes a second, all publishers together; latency then counts from when a message should have left. Without it, as fast as confirms come."`
	Backlog    int           `placeholder:"N" help:"Publish as many messages first, then measure how fast they are consumed; --duration does not count. Of named workloads it changes those that have a backlog."`
	Queue      string        `placeholder:"NAME" help:"A durable queue to use and leave behind; without it one is made, and deleted at the end."`
	Prefetch   int           `placeholder:"1000" help:"Prefetch of each consumer."`
	JSON       bool          `name:"json" help:"One JSON object."`

	CoalesceWrites bool `help:"Batch the AMQP client's socket reads and writes to save CPU. An unmodified amqp091-go client does not."`
}

// spareHeap is never touched, so it takes no memory; but the load's garbage is collected only when there is as much of it. What a client spends on
// that it takes from the nodes on the same host, and RabbitMQ's allocates several times for each message.
const spareHeap = 32 << 20 // bytes

// workloadNames are for --help.
func workloadNames() string {
	names := []string{}
	for _, w := range benching.Workloads {
		names = append(names, fmt.Sprintf("%s (%s)", w.Name, w.About))
	}
	return strings.Join(append(names, "all"), "; ")
}

// Run measures; a lost message or an error is a failure.
func (b *bench) Run(ctx context.Context, std Streams) error {
	ballast := make([]byte, spareHeap)
	defer runtime.KeepAlive(ballast)
	workloads, err := b.workloads()
	if err == nil {
		err = b.check(workloads)
	}
	if err != nil {
		return err
	}
	if len(b.Against) > 0 {
		return b.compare(ctx, std, workloads)
	}
	var results []benching.Result
	var failed error
	for _, w := range workloads {
		r, err := b.one(ctx, std, w)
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

// check finds what is wrong with any workload before the first one is run, or a cluster started for it.
func (b *bench) check(workloads []benching.Workload) error {
	if err := b.checkTimeout(); err != nil {
		return err
	}
	if b.CoalesceWrites && b.Protocol != "amqp" && len(b.Against) == 0 {
		return wrong("--coalesce-writes requires --protocol amqp or --against")
	}
	starts := b.Local != 0 || len(b.Against) > 0
	if len(b.ServeFlag) > 0 {
		if !starts {
			return wrong("--serve-flag is for nodes that are started here: it needs --local or --against")
		}
		if err := checkServe(b.ServeFlag); err != nil {
			return wrong("--serve-flag: %w", err)
		}
	}
	for _, w := range workloads {
		o := benching.Options{Load: w.Load, Duration: b.Duration, Queue: b.Queue}
		if starts {
			o.Cluster = &systems.Cluster{}
		}
		if err := o.Check(); err != nil {
			return wrong("%w", err)
		}
	}
	return nil
}

// workloads returns what is to be run, with what the flags change.
func (b *bench) workloads() ([]benching.Workload, error) {
	var all []benching.Workload
	for name := range strings.SplitSeq(b.Workload, ",") {
		if name == "all" {
			all = append(all, benching.Workloads...)
		} else if w, ok := benching.Named(name); ok {
			all = append(all, w)
		} else {
			return nil, wrong("--workload %s: there are %s", name, workloadNames())
		}
	}
	for i := range all {
		l := &all[i].Load
		change(&l.Publishers, b.Publishers)
		change(&l.Consumers, b.Consumers)
		change(&l.Queues, b.Queues)
		change(&l.Size, b.Size)
		change(&l.Window, b.Window)
		change(&l.Prefetch, b.Prefetch)
		change(&l.Rate, b.Rate)
		if l.Backlog > 0 || all[i].Name == "" {
			change(&l.Backlog, b.Backlog)
		}
	}
	return all, nil
}

// change sets what a flag was given for.
func change[T comparable](setting *T, given T) {
	var none T
	if given != none {
		*setting = given
	}
}

// one runs a workload against the cluster that the flags name, or one of its own with --local.
func (b *bench) one(ctx context.Context, std Streams, w benching.Workload) (benching.Result, error) {
	if b.Local != 0 {
		system, err := b.local()
		if err != nil {
			return benching.Result{}, err
		}
		return b.started(ctx, std, system, w)
	}
	protocol, addresses, err := b.protocol()
	if err != nil {
		return benching.Result{}, err
	}
	o := benching.Options{Protocol: protocol}
	o.Servers, _ = usage.Listeners(addresses) // those on other hosts are not seen
	return b.measure(ctx, std, w, w.Name, o)
}

// started runs a workload against a cluster that is started for it.
func (b *bench) started(ctx context.Context, std Streams, s systems.System, w benching.Workload) (benching.Result, error) {
	cluster, err := s.Start(ctx)
	if err != nil {
		return benching.Result{}, err
	}
	defer cluster.Stop()
	r, err := b.measure(ctx, std, w, s.Name+" "+w.Name, benching.Options{Protocol: cluster.Protocol, Cluster: cluster, Servers: cluster.Processes()})
	r.System = s.Name
	return r, err
}

// measure runs a workload.
func (b *bench) measure(ctx context.Context, std Streams, w benching.Workload, title string, o benching.Options) (benching.Result, error) {
	o.Load, o.Duration, o.Queue, o.Timeout = w.Load, b.Duration, b.Queue, b.Timeout
	if a, ok := o.Protocol.(*benching.AMQP); ok {
		a.CoalesceWrites = b.CoalesceWrites
	}
	if isTerminal(std.Err) {
		var before uint64
		o.Progress = func(elapsed time.Duration, confirmed, consumed uint64) {
			fmt.Fprintf(std.Err, "\r\x1b[K%s %3.0f s: %d confirmed/s, %d consumed so far ", title, elapsed.Seconds(), confirmed-before, consumed)
			before = confirmed
		}
	}
	r, err := benching.Run(ctx, o)
	r.Workload = w.Name
	if o.Progress != nil {
		fmt.Fprintln(std.Err)
	}
	return r, b.explain(err)
}

// maxLocal is how many nodes may be started on one host.
const maxLocal = 7

// local is the system that --local asks for.
func (b *bench) local() (systems.System, error) {
	if b.Local < 0 || b.Local > maxLocal {
		return systems.System{}, wrong("--local %d: it must be from 1 to %d", b.Local, maxLocal)
	}
	if len(b.URL) > 0 || b.User != "" {
		return systems.System{}, wrong("--local starts a cluster of its own: --url and --user do not go with it")
	}
	executable, err := os.Executable()
	return systems.Warren(executable, b.Local, b.Protocol == "amqp", b.ServeFlag), err
}

// protocol returns what --protocol, --url and --servers say, and the addresses in them.
func (b *bench) protocol() (benching.Protocol, []string, error) {
	if b.Protocol == "native" {
		if len(b.URL) > 0 {
			return nil, nil, wrong("--url %s: it needs --protocol amqp", b.URL[0])
		}
		servers, err := b.servers() // what is wrong there is told at once
		return benching.Native{Dial: b.dial}, servers, err
	}
	a := &benching.AMQP{URLs: b.URL, Quorum: b.Workload != ""}
	if len(a.URLs) == 0 {
		if slices.Equal(b.Servers, []string{"127.0.0.1:5670"}) { // the default
			b.Servers = []string{"127.0.0.1:5672"}
		}
		servers, err := b.addresses("AMQP", "5672")
		if err != nil {
			return nil, nil, err
		}
		user := url.UserPassword("guest", "guest")
		if b.User != "" {
			user = url.UserPassword(b.User, b.Password)
		}
		for _, s := range servers {
			a.URLs = append(a.URLs, (&url.URL{Scheme: "amqp", User: user, Host: s, Path: "/" + b.Vhost, RawPath: "/" + url.PathEscape(b.Vhost)}).String())
		}
	}
	addresses, err := a.Addresses()
	if err != nil {
		return nil, nil, wrong("--url: %v", err)
	}
	return a, addresses, nil
}
