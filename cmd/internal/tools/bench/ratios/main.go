// Command ratios compares the connections, streams, MQTT and STOMP of a Warren binary with those of an
// earlier binary and of RabbitMQ, on local three-node clusters. The systems take turns in every
// round, because only ratios from one run are meaningful on a shared machine. ../scripts/ratios builds and
// runs it, and -h after a measurement's name describes its method.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
)

// requestTimeout bounds each step that should take a moment.
const requestTimeout = time.Minute

// Names of the systems.
const (
	warren   = "warren"
	baseline = "baseline"
	rabbitMQ = "rabbitmq"
)

// settings holds the flags.
type settings struct {
	warren, baseline string // executables
	rabbitMQ         bool
	mosquitto        string // executable
	mqtt, stomp      bool   // Warren has these ports
	nodes            int    // of Warren; 0 for systems.Size
	rounds           int
	duration         time.Duration
	workloads        string
	placements       []placement
	backlog          int
	connections      int
	subscriptions    int
	fleet            int
	exclusive        bool
	messages         int   // 0 for the measurement's default
	sizes            []int // body sizes in a stream; nil for the measurement's default
	readers          int
	idle             idleSettings
	serveFlags       []string // added to Warren's serve command
}

// measurement is one subcommand, with the defaults of -rounds and -duration.
type measurement struct {
	run      func(context.Context, settings, *table) error
	rounds   int
	duration time.Duration
	method   string
}

var measurements = map[string]measurement{
	"pause":  {measurePause, 5, 2 * time.Second, pauseMethod},
	"resume": {measureResume, 3, 0, resumeMethod},
	"load":   {measureLoad, 5, 2 * time.Second, loadMethod},
	"churn":  {measureChurn, 5, 500 * time.Millisecond, churnMethod},
	"trash":  {measureTrash, 5, 4 * time.Second, trashMethod},

	"mqtt":         {measureMQTT, 3, 3 * time.Second, mqttMethod},
	"mqtt-load":    {measureMQTTLoad, 3, 3 * time.Second, mqttLoadMethod},
	"mqtt-clients": {measureMQTTClients, 3, 0, mqttClientsMethod},

	"mqtt-subscribe": {measureMQTTSubscribe, 3, 0, mqttSubscribeMethod},
	"mqtt-stalled":   {measureMQTTStalled, 1, 0, mqttStalledMethod},
	"subscribers":    {measureSubscribers, 3, 0, subscribersMethod},

	"stomp-load":    {measureSTOMPLoad, 3, 3 * time.Second, stompLoadMethod},
	"stomp-clients": {measureSTOMPClients, 3, 0, stompClientsMethod},

	"subscribers-memory": {measureSubscribersMemory, 3, 5 * time.Second, subscribersMemoryMethod},

	"stream":           {measureStream, 3, 0, streamMethod},
	"stream-isolation": {measureIsolation, 5, 2 * time.Second, isolationMethod},
	"stream-long":      {measureLongStream, 5, 0, longStreamMethod},
	"stream-protocol":  {measureStreamProtocol, 3, 2 * time.Second, streamProtocolMethod},
	"stream-readers":   {measureReaders, 1, 0, readersMethod},
	"stream-retention": {measureRetention, 1, 30 * time.Second, retentionMethod},
}

func main() {
	// The clients share the CPUs with the nodes, so they spend memory to save collections.
	debug.SetGCPercent(400)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "ratios:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 3 && args[0] == replayCommand {
		return runReplayCommand(ctx, args[1], args[2])
	}
	if len(args) == 2 && args[0] == probeCommand {
		return runProbeCommand(ctx, args[1])
	}
	if len(args) == 4 && args[0] == subscribersCommand {
		return runSubscribersCommand(ctx, args[1], args[2], args[3])
	}
	if len(args) == 0 || measurements[args[0]].run == nil {
		return fmt.Errorf("the first argument must be one of %s", strings.Join(slices.Sorted(maps.Keys(measurements)), ", "))
	}
	m := measurements[args[0]]
	s := settings{placements: placements}
	flags := flag.NewFlagSet("ratios "+args[0], flag.ExitOnError)
	flags.Usage = func() {
		fmt.Fprintf(flags.Output(), "Usage: %s [flags]\n\n%s\n\nFlags:\n", flags.Name(), m.method)
		flags.PrintDefaults()
	}
	flags.StringVar(&s.warren, "warren", "", "Warren binary to measure")
	flags.StringVar(&s.baseline, "baseline", "", "earlier Warren binary to compare with")
	flags.BoolVar(&s.rabbitMQ, "rabbitmq", false, "compare with RabbitMQ")
	flags.StringVar(&s.mosquitto, "mosquitto", "", "mqtt: Mosquitto binary to compare with")
	flags.IntVar(&s.rounds, "rounds", m.rounds, "number of samples of each system")
	flags.DurationVar(&s.duration, "duration", m.duration, "length of one sample, if the measurement has a default")
	flags.StringVar(&s.workloads, "workloads", "w1,w2,w4,w8", "load: workloads of warren bench")
	flags.Func("clients", "load, churn, stream-isolation: connect only to the leader or to followers", func(name string) error {
		i := slices.Index([]string{"leader", "followers"}, name)
		if i < 0 {
			return errors.New("must be leader or followers")
		}
		s.placements = placements[i : i+1]
		return nil
	})
	flags.IntVar(&s.backlog, "backlog", 200_000, "load, trash: messages in a workload that has a backlog")
	flags.IntVar(&s.connections, "connections", 10_000, "resume, mqtt, stomp-clients: number of connections")
	flags.IntVar(&s.subscriptions, "subscriptions", 15_000, "mqtt-subscribe: number of subscriptions")
	flags.IntVar(&s.fleet, "fleet", 50_000, "subscribers: number of clients in the larger sample")
	flags.BoolVar(&s.exclusive, "exclusive", false, "resume: give each connection an exclusive queue")
	flags.IntVar(&s.messages, "messages", 0, "streams, trash, mqtt-stalled: number of messages, instead of the measurement's own")
	flags.Func("size", "streams: body size in bytes, instead of the measurement's own; repeatable", func(text string) error {
		size, err := strconv.ParseUint(text, 10, 24)
		s.sizes = append(s.sizes, int(size))
		return err
	})
	flags.IntVar(&s.readers, "readers", 1000, "stream-readers: number of consumers")
	s.idle.register(flags)
	_ = flags.Parse(args[1:]) // exits on error
	switch {
	case flags.NArg() > 0:
		return fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case s.warren == "":
		return errors.New("-warren is required")
	case s.rounds < 1 || s.backlog < 1 || s.connections < 1 || s.readers < 1:
		return errors.New("-rounds, -backlog, -connections and -readers must be at least 1")
	case s.subscriptions < 10:
		return errors.New("-subscriptions must be at least 10")
	case s.fleet < 30:
		return errors.New("-fleet must be at least 30")
	case s.messages != 0 && s.messages < shortLength:
		return fmt.Errorf("-messages must be at least %d", shortLength)
	}
	t := &table{progress: os.Stderr}
	err := m.run(ctx, s, t)
	return errors.Join(err, t.print(os.Stdout)) // The samples before a failure are still of use.
}

// systems returns the systems that the flags select, Warren first.
func (s settings) systems() ([]systems.System, error) {
	var all []systems.System
	for _, w := range []struct{ name, file string }{{warren, s.warren}, {baseline, s.baseline}} {
		if w.file == "" {
			continue
		}
		path, err := filepath.Abs(w.file)
		if err != nil {
			return nil, err
		}
		system := systems.Warren(systems.WarrenOptions{Executable: path, Size: cmp.Or(s.nodes, systems.Size), AMQP: true,
			MQTT: s.mqtt, STOMP: s.stomp, Flags: s.serveFlags})
		system.Name = w.name
		all = append(all, system)
	}
	if !s.rabbitMQ {
		return all, nil
	}
	r, err := systems.RabbitMQFrom(os.Getenv("RABBITMQ_SCRIPTS"))
	r.Name = rabbitMQ
	return append(all, r), err
}

// inTurn returns the systems in the order of a round. The order alternates, so that a drift in the
// machine's speed favours none of them.
func inTurn[T any](all []T, round int) []T {
	all = slices.Clone(all)
	if round%2 == 1 {
		slices.Reverse(all)
	}
	return all
}

// cluster is a running system. Its leader is the node that leads the queue mainQueue.
type cluster struct {
	*systems.Cluster
	name string
}

const mainQueue = "ratios"

func start(ctx context.Context, s systems.System) (cluster, error) {
	c, err := s.Start(ctx)
	if err != nil {
		return cluster{}, fmt.Errorf("%s: %w", s.Name, err)
	}
	if c.Protocol == nil { // the system has no queues
		return cluster{c, s.Name}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := c.Protocol.Declare(ctx, bench.Topology{Queues: []string{mainQueue}}); err != nil {
		c.Stop()
		return cluster{}, fmt.Errorf("%s: %w", s.Name, err)
	}
	if c.Version != "" {
		fmt.Fprintln(os.Stderr, s.Name, "has version", c.Version)
	}
	return cluster{c, s.Name}, nil
}

// onRunningClusters starts all systems, and calls sample for each of them in every round.
func onRunningClusters(ctx context.Context, s settings, sample func(cluster) error) error {
	all, err := s.systems()
	if err != nil {
		return err
	}
	return inRounds(ctx, all, s.rounds, start, sample)
}

func inRounds(ctx context.Context, all []systems.System, rounds int,
	start func(context.Context, systems.System) (cluster, error), sample func(cluster) error) error {
	var running []cluster
	for _, system := range all {
		c, err := start(ctx, system)
		if err != nil {
			return err
		}
		defer c.Stop()
		running = append(running, c)
	}
	for round := range rounds {
		for _, c := range inTurn(running, round) {
			if err := sample(c); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
		}
	}
	return nil
}

func (c cluster) leader(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return c.LeaderNode(ctx, mainQueue)
}

// placement says to which nodes the clients connect.
type placement string

const (
	onLeader    placement = "on the leader"
	onFollowers placement = "on followers"
)

var placements = []placement{onLeader, onFollowers}

// pick returns the elements that belong to the placement's nodes, given one element per node.
func pick[T any](p placement, nodes []T, leader int) []T {
	if p == onLeader {
		return nodes[leader : leader+1]
	}
	return slices.Concat(nodes[:leader], nodes[leader+1:])
}

// driver returns a driver whose clients are spread over the placement's nodes.
func (c cluster) driver(p placement, leader int) *bench.AMQP {
	return &bench.AMQP{URLs: pick(p, c.AMQP, leader), Quorum: true}
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1e3 }
