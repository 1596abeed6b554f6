package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"math"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/logadapter"
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/resolve"
	"github.com/warrenmq/warren/cluster/internal/storage"
	"github.com/warrenmq/warren/cluster/internal/transport"
)

// Open loads the data directory, starts listening and joins or forms the cluster. It returns once
// the node is running and does not wait for a leader.
func Open(c Config) (*Node, error) {
	c, err := c.withDefaults()
	if err != nil {
		return nil, err
	}
	if build, ok := debug.ReadBuildInfo(); ok {
		warnOfUntestedRaft(c.Logger, build.Deps)
	}
	n := &Node{
		config:            c,
		log:               c.Logger,
		opened:            time.Now(),
		proposals:         make(chan proposal),
		pending:           make(chan pendingProposal, maxProposals),
		outcomesDone:      make(chan struct{}),
		raftChanged:       make(chan struct{}, 1),
		leaderChanged:     make(chan struct{}),
		membershipChanged: make(chan struct{}, 1),
		probes:            map[string]*statusProbe{},
		stopping:          make(chan struct{}),
		disconnected:      make(chan struct{}),
		raftStopped:       make(chan struct{}),
		failed:            make(chan struct{}),
	}
	n.book = peer.NewAddressBook(n.isMember)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	_, _ = rand.Read(n.boot[:])
	if err := n.open(); err != nil {
		n.abortOpen()
		return nil, err
	}
	return n, nil
}

func (n *Node) open() error {
	c := n.config
	if err := n.openDataDir(); err != nil {
		return err
	}
	if err := n.recordSecurity(); err != nil {
		return err
	}
	listener, err := c.Network.Listen(c.RaftAddr)
	if err != nil {
		return fmt.Errorf("listen for other nodes on %s: %w; choose another --raft-addr or stop "+
			"the process that uses it", c.RaftAddr, err)
	}
	names := resolve.New(n.ctx, resolve.Options{Lookup: c.lookup, Logger: n.log, Spawn: n.spawn})
	n.streams = transport.NewStreams(n.ctx, transport.StreamOptions{
		Listener: listener, Network: c.peerNetwork(names), Identity: n.identity, Book: n.book, BootID: n.boot,
		Membership: membershipHooks{n}, ProbeTimeout: 3 * c.Timing.Election, Logger: n.log,
		TLS: c.TLS.transportOptions(), Admit: c.TLS.peerFilter(n.log), Spawn: n.spawn,
	})
	n.streams.Handle(transport.KindRequest, n.serveRequest)
	n.static = peer.Member{
		NodeID:   n.identity.Get().NodeID,
		Server:   n.server,
		Raft:     cmp.Or(c.RaftAdvertise, listener.Addr().String()),
		Gossip:   cmp.Or(c.GossipAdvertise, c.GossipAddr),
		Clients:  peer.Addresses(c.Clients),
		Version:  c.Version,
		Commands: c.Commands,
	}
	if err := n.startDiscovery(names); err != nil {
		return err
	}
	n.snapshots = n.newSnapshotter()
	n.installs = &installSpace{log: n.log, free: n.snapshotRoom, applied: n.machine.applied.Load, ask: n.sendRequest,
		stored: n.stores.SnapshotBytes}
	n.installs.fsm, _ = c.FSM.(receivingFSM)
	if p := c.DiskPolicy; p != nil {
		n.space.MinFree, n.space.Free = p.MinFree, p.Free
	}
	n.disk = &diskMonitor{disk: n.stores, log: n.log, probing: make(chan struct{}, 1)}
	n.transport = transport.New(n.streams, transport.Options{
		Raft: n.raftState, Log: n.stores, Eligibility: &n.eligibility, SnapshotRate: c.SnapshotRate,
		AcceptSnapshot: n.installs.accept, CheckFollower: n.installs.checkFollower, Admit: n.admitAppend,
		HeartbeatTimeout: c.Timing.Heartbeat, Entries: &n.stores.Entries,
		Committed: n.machine.committed, OnConflict: n.stopForConflict,
	})
	if reason := n.identity.Get().Quarantined; reason != "" {
		n.eligibility.Quarantined.Store(true)
		n.log.Error(quarantineMessage, "reason", reason)
	}
	if lost := n.stores.Incomplete(); lost != nil {
		n.markIncomplete(lost)
	}
	replay, found, err := n.stores.PendingReplay(n.snapshots.lastIndex())
	if err != nil {
		return fmt.Errorf("read the end of the log: %w", err)
	}
	if err := n.startRaft(); err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	if found {
		n.spawn(func() { n.machine.logReplay(replay, n.ctx.Done()) })
	}
	n.crashes = &crashDetector{
		ctx: n.ctx, log: n.log, raft: n.raft, streams: n.streams, transport: n.transport,
		eligibility: &n.eligibility, reasons: &n.reasons, leadership: n.Leadership, spawn: n.spawn,
		sendRequest: n.sendRequest, behind: map[string]uint64{},
	}
	n.bootstrap = &bootstrapper{
		log: n.log, duplicateIDLog: &n.duplicateIDLog, server: n.server,
		expect: c.BootstrapExpect, join: c.Join, joinPeers: c.maxJoinPeers(n.gossipAddress()),
		list: c.nodeList(), identity: n.identity, book: n.book, raft: n.raft.Raft, empty: &n.empty,
		onBootstrap: n.notifyRaftChanged,
	}
	n.raft.RegisterObserver(raft.NewObserver(nil, false, n.observeRaft))
	n.run()
	return nil
}

// openDataDir opens the identity and the stores, and restores the newest snapshot.
func (n *Node) openDataDir() error {
	c := n.config
	err := CheckDataDir(c.Files, c.DataDir, c.Commands)
	if err != nil {
		return err
	}
	n.identity, _, err = peer.OpenIdentity(c.Files, c.DataDir, c.NodeID, n.isMember)
	if err != nil {
		return err
	}
	n.server = n.identity.ServerID()
	id := n.identity.Get()
	n.log = n.log.With("node", id.NodeID)
	n.machine = &machine{
		fsm: c.FSM, observe: c.ObserveApply, report: c.Report, progress: c.Restoring, log: n.log,
		fatal: n.fail, onInstall: n.checkRestoredState, recordLevel: n.recordFeatureLevel, isLeader: n.isLeader,
		// n.stores is set below, before Raft can call this function.
		waitSynced: func(index uint64) bool { return n.stores.WaitSynced(index) },
	}
	if id.Log != "" && id.Log != c.LogStore { // switching the type would start with an empty log
		n.log.Warn("keeping the existing log store type; changing it requires an empty data directory",
			"log_store", id.Log, "asked_for", c.LogStore)
		n.config.LogStore = id.Log
	}
	if n.stores, err = storage.Open(n.storageOptions()); err != nil {
		return err
	}
	n.machine.stores = n.stores
	if err := n.loadCommitted(); err != nil {
		return fmt.Errorf("read the raft state: %w", err)
	}
	if id.Log == "" {
		if err := n.identity.Update(func(v *peer.Record) { v.Log = n.config.LogStore }); err != nil {
			return err
		}
	}
	if err := n.stores.UndoPartialBootstrap(); err != nil {
		return fmt.Errorf("recover from an interrupted bootstrap: %w", err)
	}
	used, err := raft.HasExistingState(n.stores.Log, n.stores.Stable, n.stores.Snapshots)
	if err != nil {
		return fmt.Errorf("read the raft state: %w", err)
	}
	if used && id.Boots == 1 {
		return fmt.Errorf("%s holds a Raft log but no identity file: restore that file, or move "+
			"the whole directory aside to join as a new member", c.DataDir)
	}
	n.restarted = used
	n.empty.Store(!used && n.identity.Get().Quarantined == "")
	return nil
}

func (n *Node) newSnapshotter() *snapshotter {
	s := &snapshotter{
		log:         n.log,
		maxLogBytes: n.config.SnapshotBytes,
		maxAge:      n.config.SnapshotAge,
		logBytes:    &n.machine.logBytes,
		report:      n.config.Report,
		incomplete:  n.eligibility.Incomplete.Load,
		newest:      n.stores.NewestSnapshot,
		raftSnapshot: func(ctx context.Context) error {
			return n.callRaft(ctx, func() raft.Future { return n.raft.Snapshot() })
		},
	}
	if s.report == nil {
		s.report = func() Report { return Report{} }
	}
	s.index, _ = s.newest()
	s.at, s.stateBytes = time.Now(), s.report().Bytes
	if list, _ := n.stores.Snapshots.List(); len(list) > 1 && list[1].Size > list[0].Size {
		s.prevStateBytes = s.stateBytes + uint64(list[1].Size-list[0].Size) // the next snapshot frees this
	}
	if n.stores.RetainsInstall() {
		s.replaceRetained()
	}
	return s
}

func (n *Node) storageOptions() storage.Options {
	c := n.config
	opt := storage.Options{
		Files:          c.Files,
		DataDir:        c.DataDir,
		Identity:       n.identity,
		Logger:         n.log,
		LogStore:       c.LogStore,
		SegmentBytes:   c.SegmentBytes,
		TrailingBytes:  c.TrailingBytes,
		LogAge:         c.LogAge,
		SnapshotBytes:  c.SnapshotBytes,
		SpareSpace:     n.spareLogSpace,
		DiskTimeout:    c.DiskTimeout,
		Stable:         c.Stable,
		Standalone:     c.BootstrapExpect <= 1 && len(c.joinPeers("")) == 0,
		Restore:        n.machine.restore,
		Unreadable:     c.Unreadable,
		Incomplete:     n.incomplete,
		IsLeader:       n.isLeader,
		OnFailure:      n.fail,
		Disconnected:   n.disconnected,
		Observe:        n.observeDiskOp,
		OnCorruptFile:  c.DamagedFile,
		OnSnapshotLost: func() { n.snapshots.lost.Store(true) },
	}
	if fsm, ok := c.FSM.(interface{ Reset() error }); ok {
		opt.Reset = fsm.Reset
	}
	if _, ok := c.FSM.(receivingFSM); ok {
		opt.Receive = func(sink io.Writer, stream, base io.Reader, dir string) error {
			return n.installs.receive(sink, stream, base, dir)
		}
	}
	return opt
}

// startRaft starts Raft. NewRaft panics on an unreadable log entry, so the panic is converted to an
// error. Once Raft is running, the watchdog intercepts such read errors.
func (n *Node) startRaft() (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("read the raft log: %v", p)
		}
	}()
	r, err := raft.NewRaft(n.raftConfig(), n.machine, acceptanceLog{n.stores.Log, &n.accepting, n.transport.Appending},
		&termStore{StableStore: n.stores.Stable}, n.stores.RaftSnapshots(), n.transport)
	if err == nil {
		n.raft = &localRaft{Raft: r, self: n.server, lastAtStart: r.LastIndex()}
		n.running.Store(r)
	}
	n.stores.RaftStarted()
	return err
}

func (n *Node) raftConfig() *raft.Config {
	c, t := raft.DefaultConfig(), n.config.Timing
	c.LocalID = raft.ServerID(n.server)
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = t.Heartbeat, t.Election, t.Lease
	c.CommitTimeout = 20 * time.Millisecond
	c.MaxAppendEntries = 64
	c.NoLegacyTelemetry = true
	c.ShutdownOnRemove = false
	c.Logger = logadapter.Raft(n.log)
	c.NoSnapshotRestoreOnStart = true // storage.Open has already restored the snapshot
	// Disable Raft's entry-count thresholds: snapshots and log compaction are driven by bytes.
	c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = math.MaxUint64, 24*time.Hour, 1
	return c
}

// run starts the background goroutines, all of which end when the node closes.
func (n *Node) run() {
	n.spawn(func() { n.transport.Run(n.ctx.Done()) })
	if len(n.identity.Get().Founders) > 0 || n.config.BootstrapExpect == 1 {
		if err := n.bootstrap.maybeBootstrap(); err != nil {
			n.log.Error("failed to bootstrap the cluster", "error", err)
		}
	}
	n.spawn(n.streams.Serve)
	n.spawn(n.streams.WatchTrust)
	n.spawn(n.watchLeadership)
	n.spawn(n.watchDisk)
	n.spawn(n.watchSpace)
	n.spawn(n.watchLag)
	n.spawn(n.watchLog)
	n.spawn(n.watchPauses)
	n.spawn(n.watchMajority)
	n.spawn(n.runMembership)
	n.spawn(func() { n.snapshots.run(n.ctx, n.maintainSnapshots) })
	n.spawn(n.electAtStart)
	n.spawn(n.announceBoots)
	n.spawn(n.watchRemoval)
	n.spawn(n.submitProposals)
	n.spawn(func() { n.stores.RunSyncer(n.ctx.Done()) })
	n.spawn(func() { n.machine.committed.Persist(n.config.Files, n.config.DataDir, n.ClusterID, n.raftStopped) })
	go n.reportOutcomes()
}

// abortOpen releases whatever a failed Open has acquired.
func (n *Node) abortOpen() {
	n.cancel()
	if n.streams != nil {
		n.streams.Shutdown()
	}
	if n.transport != nil {
		_ = n.transport.Close()
	}
	if n.discovery != nil {
		_ = n.discovery.Close()
	}
	if n.stores != nil {
		_ = n.stores.Close()
	}
}
