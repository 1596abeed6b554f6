package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp"
	"github.com/warrenmq/warren/broker/internal/admin/definitions"
	"github.com/warrenmq/warren/broker/internal/admin/otlp"
	"github.com/warrenmq/warren/broker/internal/admin/timeline"
	"github.com/warrenmq/warren/broker/internal/auth/ldap"
	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/broker/internal/frontend/replica"
	"github.com/warrenmq/warren/broker/internal/frontend/stomp"
	"github.com/warrenmq/warren/broker/internal/frontend/stream"
	"github.com/warrenmq/warren/broker/internal/internode/members"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/broker/mqtt"
	"github.com/warrenmq/warren/broker/native"
	"github.com/warrenmq/warren/broker/relay"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Config configures a node.
type Config struct {
	// Cluster configures the Raft node. FSM, Unreadable, Incomplete, DamagedFile, Restoring,
	// ObserveApply, Report, Commands, FeatureLevel and Clients are filled in by New.
	Cluster cluster.Config

	// NativeAddr, AMQPAddr and HTTPAddr are the listen addresses. An empty one disables that
	// listener.
	NativeAddr, AMQPAddr, HTTPAddr string
	// NativeAdvertise, AMQPAdvertise and HTTPAdvertise are the addresses announced to clients and
	// other nodes. Each defaults to the address of its listener.
	NativeAdvertise, AMQPAdvertise, HTTPAdvertise string
	// Listeners are further listen addresses. They are not announced to other nodes.
	Listeners []Listener
	// StrictIPv4 makes a port for clients on 0.0.0.0 accept only IPv4, instead of IPv6 too.
	StrictIPv4 bool
	// ListenWhenReady keeps the ports for AMQP, MQTT, STOMP and streams closed until the node is first
	// ready, for probes that only connect.
	ListenWhenReady bool
	// MaxAMQPConnections limits the sockets of each AMQP port. Zero means no such limit.
	MaxAMQPConnections int
	// NodePortsIfNeeded means that the addresses for Raft and gossip in Cluster are only defaults. As
	// if they were empty, a node that neither lists nor stores other members opens neither port.
	NodePortsIfNeeded bool
	// NoLinks keeps this node from running shovels and federation links.
	NoLinks bool

	HTTP HTTP // how the HTTP ports appear to browsers and proxies

	ClientTLS ClientTLS // TLS and the PROXY protocol for clients
	NodeTLS   NodeTLS   // TLS and gossip encryption between nodes
	OAuth     OAuth     // logins with OAuth 2 tokens
	LDAP      LDAP      // logins against a directory
	HTTPAuth  HTTPAuth  // logins and permissions that a web service decides

	// WebSocketOrigins lists the origins, such as https://app.example.com, whose pages may connect
	// over WebSocket. "*" allows all. A request without an Origin header is always allowed.
	WebSocketOrigins []string

	MQTT        MQTT        // the ports for MQTT clients
	STOMP       STOMP       // the ports for STOMP clients
	Stream      Stream      // the ports for clients of the stream protocol
	Definitions Definitions // what to import at startup
	Metrics     Metrics     // the port and the limits of the Prometheus metrics
	OTLP        OTLP        // the export of OpenTelemetry spans

	AMQP10Defaults ClientDefaults // for the mechanism ANONYMOUS, and for clients that name no vhost

	Memory      Memory        // memory limits; see Divide
	CloseWithin time.Duration // timeout for a graceful stop; 10 s by default

	// MinDiskFree is the free disk space, in bytes, below which the disk counts as full. A reserve
	// file of a quarter of this size is kept for when the disk fills up anyway. Zero disables both.
	MinDiskFree uint64
	// BlockOnAnyFullDisk blocks publishing while any voter's disk is full. By default, it is blocked
	// only while no majority of the voters has space.
	BlockOnAnyFullDisk bool

	// CollectRecords is the record count above which message files are compacted. Zero selects the
	// default.
	CollectRecords int
	// IndexMemoryMessages is the number of messages per queue whose index entries always stay in
	// memory. Zero selects the default.
	IndexMemoryMessages int
	Broker              broker.Config // New derives unset limits from Memory and MinDiskFree
	AMQP                amqp.Config   // New sets ClusterName, Version and Logger
	Logger              *slog.Logger  // nil discards logs

	// WrapNode, if not nil, replaces the Raft node that the broker sees. Tests use it to inject
	// faults.
	WrapNode func(broker.Node, *broker.Broker) broker.Node
}

// defaultCloseWithin is the default timeout for a graceful stop.
const defaultCloseWithin = 10 * time.Second

// Server is a Warren node. Its methods are safe for concurrent use.
type Server struct {
	config     Config
	log        *slog.Logger
	machine    *fsm.Machine
	node       *cluster.Node
	broker     *broker.Broker
	native     *native.Server
	amqp       *amqpFront
	mqtt       *mqtt.Server
	stomp      *stomp.Server
	stream     *stream.Server
	streams    *replica.Streams // reads this node's copies for the clients of stream
	holder     *holder.Holder   // keeps the sessions of all but native clients across leader changes
	relay      *relay.Server    // passes clients to the AMQP server, or relays them to the leader
	shovels    *shovels
	web        *http.Server
	routes     http.Handler // of web, before it is adapted to the HTTP port
	api        http.Handler // the management API, without forwarding
	ownAPI     http.Handler // the routes of httpapi
	stop       members.Stop
	management *relay.Web // forwards management requests to the leader
	sharers    atomic.Pointer[[]sharer]
	timeline   *timeline.Timeline
	drops      timeline.Drops
	recent     nodeinfo.Recent
	summaries  traffic.Summaries

	ignoredKeys ignoredKeys

	loader   *definitions.Loader // nil without Config.Definitions
	tokens   *oauth.Verifier     // nil without Config.OAuth
	provider *oauth.Client       // nil without Config.OAuth.Client
	ldap     *ldap.Client        // nil without Config.LDAP
	service  *webservice.Client  // nil without Config.HTTPAuth
	spans    *otlp.Exporter      // nil without Config.OTLP

	watch *vfs.Watch // detects hung file operations
	disk  *disk
	lock  io.Closer // lock on the data directory; nil if unsupported
	ports clientPorts
	fatal chan error // capacity 1; receives a fatal state machine error

	nodePorts NodePorts
	running   atomic.Bool // Run has been called
}

// New locks and opens the data directory, binds the listeners and starts the Raft node. The caller
// must then call [Server.Run], which serves clients and releases these resources when it returns.
func New(c Config) (*Server, error) {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.CloseWithin == 0 {
		c.CloseWithin = defaultCloseWithin
	}
	if c.Cluster.Files == nil {
		c.Cluster.Files = vfs.OS{}
	}
	if c.Cluster.Logger == nil {
		c.Cluster.Logger = c.Logger
	}
	if c.Broker.Logger == nil {
		c.Broker.Logger = c.Logger
	}
	c.Cluster.Version = cmp.Or(c.Cluster.Version, Version())
	s := &Server{config: c, log: c.Logger, fatal: make(chan error, 1)}
	if err := s.openDefinitions(); err != nil {
		return nil, err
	}
	if c.Cluster.ListedAs != nil {
		s.requireMajorityOfList()
	}
	if err := s.openWatched(); err != nil {
		return nil, err
	}
	return s, nil
}

// open creates and connects the node's components, and releases them if any step fails.
func (s *Server) open() (err error) {
	c := s.config
	defer func() {
		if err != nil {
			s.ports.close()
			if s.machine != nil {
				_ = s.machine.Close()
			}
			if s.disk != nil {
				s.disk.removal.Close(context.Background())
			}
			_ = s.unlock()
		}
	}()
	if err = s.checkAndLock(&c); err != nil {
		return err
	}
	c.Cluster.Commands = fsm.MaxFeatureLevel()
	if err = cluster.CheckDataDir(s.watch, c.Cluster.DataDir, c.Cluster.Commands); err != nil {
		return err
	}
	if err = checkHardLinks(s.watch, c.Cluster.DataDir); err != nil {
		return err
	}
	if c.Cluster.Files, err = s.openDisk(s.watch); err != nil {
		return fmt.Errorf("open the disk reserve: %w", err)
	}
	if err = s.openPorts(); err != nil {
		return err
	}
	if c.Broker.Watermarks.MemoryUsed == nil {
		c.Broker.Watermarks, c.Cluster.DiskPolicy = s.watermarks(), s.diskPolicy()
	}
	if c.Broker.ReplyMemory == 0 {
		c.Broker.ReplyMemory = int(c.Memory.InFlight)
	}
	if c.Broker.MaxInFlight == 0 {
		c.Broker.MaxInFlight = int(c.Memory.InFlight)
	}
	c.Broker.MaxInFlight = int(s.disk.limitInFlight(int64(c.Broker.MaxInFlight)))
	if c.Broker.MaxSockets == 0 {
		c.Broker.MaxSockets = maxClientSockets(vfs.OpenFiles())
	}
	s.disk.allowsBursts = c.Cluster.SnapshotBytes == 0
	if n := c.Memory.Unwritten / snapshotsInUnwritten; n > 0 && (c.Cluster.SnapshotBytes == 0 || c.Cluster.SnapshotBytes > n) {
		c.Cluster.SnapshotBytes = n
	}
	c.Cluster.SnapshotBytes = s.disk.limitLogBytes(cmp.Or(c.Cluster.SnapshotBytes, cluster.DefaultSnapshotBytes))
	if err = s.openOTLP(&c.Broker); err != nil {
		return err
	}
	if err = s.openTokens(&c.Broker); err != nil {
		return err
	}
	if err = s.openLDAP(&c.Broker); err != nil {
		return err
	}
	if err = s.openHTTPAuth(&c.Broker); err != nil {
		return err
	}
	logins := shareOpenLogins(&c.Broker)
	s.broker, s.streams = broker.New(c.Broker), replica.New()
	s.machine = fsm.New(fsm.Options{Observer: observer{s.streams, s.broker}, OnFatal: s.stateFailed, Files: c.Cluster.Files,
		Dir: filepath.Join(c.Cluster.DataDir, "messages"), BodyMemory: c.Memory.Bodies, Memory: c.Memory.Stored, CollectRecords: c.CollectRecords, Room: s.disk.compactionBudget, Free: s.disk.free,
		IndexMemoryMessages: c.IndexMemoryMessages, End: s.exitNow, SnapshotIsUrgent: s.snapshotIsUrgent})
	c.Cluster.FSM, c.Cluster.Unreadable = s.machine.FSM(), fsm.Unreadable
	c.Cluster.FeatureLevel = s.machine.FeatureLevel
	c.Cluster.Incomplete, c.Cluster.DiskFree = s.machine.Incomplete, s.disk.free
	c.Cluster.DamagedFile = s.machine.FoundDamage
	c.Cluster.Restoring = func() cluster.Progress { return cluster.Progress(s.machine.Restoring()) }
	c.Cluster.Report, c.Cluster.ObserveApply = s.report, s.broker.ObserveApply
	c.Cluster.Clients = cluster.Addresses{Native: cmp.Or(c.NativeAdvertise, s.NativeAddr()),
		AMQP: cmp.Or(c.AMQPAdvertise, s.AMQPAddr()), HTTP: cmp.Or(c.HTTPAdvertise, s.HTTPAddr())}
	// The command line finds the API by this address. A wildcard leads it to the node on its own host.
	if c.Cluster.BootstrapExpect <= 1 && len(c.Cluster.Join) == 0 || !isRemote(c.Cluster.Clients.Native) {
		c.Cluster.Clients.HTTP = cmp.Or(c.Cluster.Clients.HTTP, s.ports.further.addressOf(httpPort))
	}
	if s.node, err = cluster.Open(c.Cluster); err != nil {
		return err
	}
	var node broker.Node = s.node
	if c.WrapNode != nil {
		node = c.WrapNode(node, s.broker)
	}
	s.broker.Attach(node, s.machine)
	s.holder = holder.New(holder.Options{Node: s.node, Replica: s.machine, Logger: c.Logger, Service: s.service,
		Logins: logins, MaxInFlight: c.Broker.MaxInFlight, ReplyMemory: c.Broker.ReplyMemory})
	s.broker.SetHolder(s.holder)
	s.native = native.NewServer(s.broker, c.Logger)
	c.AMQP.ClusterName, c.AMQP.Version, c.AMQP.Logger = s.broker.ClusterName, c.Cluster.Version, c.Logger
	bodies := newSpool(&c, "transfer-spool")
	s.amqp = newAMQPFront(s.broker, s.holder, s.machine, &c, bodies, s.node.Self().NodeID)
	s.relay = relay.NewServer(s.broker, s.node, s.amqp, c.Logger)
	s.mqtt, s.stomp, s.stream = s.newMQTT(), s.newSTOMP(bodies), s.newStream(&c)
	s.shovels = newShovels(s.broker, &c, s.unwritten)
	s.timeline = timeline.New(s.node.Self().NodeID, c.Cluster.Version)
	s.web, s.management = s.newWeb()
	s.routes = s.web.Handler
	return nil
}

// report returns the status of this node's state machine and resources.
func (s *Server) report() cluster.Report {
	index, hash := s.machine.Hash()
	hashIndex := index
	if _, missing := s.machine.Damaged(); missing { // a node that lacks messages has no comparable hash
		hashIndex, hash = 0, 0
	}
	totals, resources := s.machine.Totals(), s.resources()
	return cluster.Report{AppliedIndex: index, StateHash: hash, HashIndex: hashIndex, ClusterID: s.machine.ClusterID(),
		MemoryFull: s.broker.MemoryFull(),
		Bytes:      totals.MessageBytes + s.machine.TrashTotals().Bytes, Unfinished: totals.UploadBytes, SnapshotDue: s.snapshotDue(), Resources: resources,
		BurstBytes: s.burstBytes(resources.DiskFree), Reclaimable: s.machine.Uncollected(), Warning: s.exposure().Warning,
		Stop: s.stop.State(s.ports.gate.drained.Load())}
}

func (s *Server) stateFailed(err error) {
	select {
	case s.fatal <- err:
	default:
	}
}

// Run serves clients until ctx ends or the node fails. When ctx ends, it transfers leadership,
// stops gracefully and returns nil if that succeeds. After a failure it stops immediately and
// returns the cause; see [ExitCode]. Run must be called only once.
func (s *Server) Run(ctx context.Context) error {
	s.running.Store(true)
	serving, stop := context.WithCancel(context.Background())
	var work sync.WaitGroup
	work.Go(func() { s.runBroker(serving) })
	holding, stopHolder := context.WithCancel(serving)
	work.Go(func() { s.holder.Run(holding) })
	work.Go(func() { s.streams.Run(serving) })
	s.shovels.start()
	work.Go(func() { s.watchExposure(serving) })
	work.Go(func() { s.watchDefaultUser(serving) })
	work.Go(func() { s.watchDrops(serving) })
	work.Go(func() { s.avoidLeadershipWhileDrained(serving) })
	work.Go(func() { s.ignoredKeys.watch(serving, s.machine, func() bool { return s.node.Leadership().Local }) })
	work.Go(func() { s.keepHistory(serving) })
	work.Go(func() { s.watchDefinitions(serving) })
	work.Go(func() { s.ports.watchCertificates(serving) })
	if s.tokens != nil {
		work.Go(func() { s.tokens.Run(serving) })
	}
	for id, l := range s.ports.listeners {
		if l != nil {
			work.Go(func() { portTable[id].serve(s, l) })
		}
	}
	if s.config.ListenWhenReady {
		work.Go(func() { s.listenWhenReady(serving) })
	}
	s.ports.further.start(func(p furtherPort) { work.Go(func() { p.spec().serve(s, p.socket) }) })
	if s.ports.bound.widened(s.config.Listeners)[httpPort] != "" {
		work.Go(func() { s.feedTimeline(serving) })
	}
	return s.stopWithTimeout(s.wait(ctx), func(err error) error { return s.shutdown(err, stopHolder, stop, &work) })
}

// shutdown stops all components: gracefully if err is nil, and immediately otherwise.
func (s *Server) shutdown(err error, stopHolder, stop context.CancelFunc, work *sync.WaitGroup) error {
	within, cancel := context.WithTimeout(context.Background(), s.config.CloseWithin)
	defer cancel()
	s.shovels.stop(within, err == nil) // before the handover, which would interrupt their last confirms
	handOver := func(ctx context.Context) {
		if err := s.broker.HandOver(cluster.WithTransferReason(ctx, "shutdown")); err != nil && ctx.Err() == nil {
			s.log.Info("leadership was not transferred before shutdown", "reason", err)
		}
	}
	alone := len(s.node.Voters()) < 2
	if err != nil {
		s.log.Error("node failed; shutting down", "error", err)
		cancel()
	} else if !alone {
		handOver(within)
	}
	s.ports.close()
	s.holder.BeginShutdown()
	defer context.AfterFunc(within, stopHolder)() // closing connections wait for their sessions
	for _, port := range portTable {
		if port.close != nil {
			port.close(s, within)
		}
	}
	if until, _ := within.Deadline(); err == nil && time.Until(until) < nodeCloseTimeout {
		var ended context.CancelFunc
		within, ended = context.WithTimeout(context.WithoutCancel(within), nodeCloseTimeout)
		defer ended()
	}
	if err == nil && alone { // only now, because deliveries continue after it
		handOver(within)
	}
	stop()
	closed := s.node.Close(within)
	work.Wait()
	s.shovels.wait()
	if s.ldap != nil {
		s.ldap.Close()
	}
	if s.service != nil {
		s.service.Close()
	}
	closed = errors.Join(closed, s.machine.Close())
	s.disk.removal.Close(within)
	return errors.Join(closed, s.unlock())
}

func (s *Server) wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-s.node.Failed():
		if len(s.fatal) > 0 { // a state machine error also fails the Raft node, so report that root cause
			return s.stateFailure(<-s.fatal)
		}
		if err := s.node.Err(); errors.Is(err, cluster.ErrConflictingHistory) {
			return &exitError{exitSettings, err} // systemd must not restart the node
		}
		return &exitError{ExitDisk, s.explainFullDisk(s.node.Err())}
	case <-s.watch.Hung():
		return &exitError{ExitDisk, s.watch.Err()}
	case err := <-s.ports.gate.failed:
		return err
	case err := <-s.definitionsFailed():
		return definitionsFailure(err)
	case err := <-s.fatal:
		return s.stateFailure(err)
	}
}

// stateFailure gives an error of the state machine the exit status of its cause.
func (s *Server) stateFailure(err error) error {
	if _, ok := errors.AsType[*exitError](err); ok {
		return err
	}
	if ExitCode(err) == ExitDisk {
		return &exitError{ExitDisk, s.explainFullDisk(err)}
	}
	return &exitError{ExitState, err}
}

// NativeAddr returns the address of the native listener, or "" if it is disabled.
func (s *Server) NativeAddr() string { return s.ports.bound[nativePort] }

// AMQPAddr returns the address of the AMQP listener, or "" if it is disabled.
func (s *Server) AMQPAddr() string { return s.ports.bound[amqpPort] }

// AMQPSAddr returns the address of the listener for AMQP over TLS, or "" if it is disabled.
func (s *Server) AMQPSAddr() string { return s.ports.bound[amqpsPort] }

// HTTPAddr returns the address of the HTTP listener, or "" if it is disabled.
func (s *Server) HTTPAddr() string { return s.ports.bound[httpPort] }

// Node returns the Raft node.
func (s *Server) Node() *cluster.Node { return s.node }

// Machine returns the state machine.
func (s *Server) Machine() *fsm.Machine { return s.machine }

// Broker returns the broker.
func (s *Server) Broker() *broker.Broker { return s.broker }

// Exit statuses of a failed node. ExitDisk means that the disk failed, hung or is full (rule 19).
// ExitState means that the state machine failed for another reason.
const (
	ExitDisk  = 74
	ExitState = 70
)

// exitError is an error that carries the process's exit status.
type exitError struct {
	code int
	err  error
}

func (f *exitError) Error() string { return f.err.Error() }
func (f *exitError) Unwrap() error { return f.err }

// ExitCode returns the process exit status for an error from [New] or [Server.Run]: 0 for nil,
// [ExitDisk] or [ExitState] for those failures, and 1 for any other error.
func ExitCode(err error) int {
	var f *exitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &f):
		return f.code
	case errors.Is(err, syscall.EIO), errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EROFS):
		return ExitDisk
	}
	return 1
}
