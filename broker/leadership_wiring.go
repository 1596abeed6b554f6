package broker

import (
	"cmp"
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/internode/members"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/broker/internal/leader/clientsession"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/events"
	"github.com/warrenmq/warren/broker/internal/leader/follow"
	"github.com/warrenmq/warren/broker/internal/leader/largebody"
	"github.com/warrenmq/warren/broker/internal/leader/metering"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/leader/sweep"
	"github.com/warrenmq/warren/broker/internal/leader/term"
	"github.com/warrenmq/warren/broker/internal/limit/consumerlag"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/limit/quota"
	"github.com/warrenmq/warren/fsm"
)

// newLeadership builds the components of a leadership, and gives each its dependencies.
func (b *Broker) newLeadership(number uint64) *leadership {
	batch, session := b.lastNumbers.get(number)
	b.stats.totals.Lead(number)
	l := &leadership{
		node: b.node, machine: b.machine, log: &b.sessionLog, clock: &b.clock, flow: b.flow, stats: &b.stats,
		control: &b.control, lastNumbers: &b.lastNumbers, replyBacklog: b.replyBacklog,
		permits: permit.Env{Machine: b.machine, Users: b.control.users, Audit: b.control.audit,
			LoopbackUsers: b.control.settings.LoopbackUsers, EventsWithoutTag: b.config.EventsWithoutTag},
		consumerTimeout: b.config.ConsumerTimeout, defaults: b.config.Defaults,
		nodeName: b.NodeName,

		term:        number,
		began:       time.Now(),
		failed:      make(chan struct{}),
		dispatchers: map[uint64]*dispatch.Dispatcher{},
		sessions:    map[fsm.Session]*Session{},
		lastSession: session,

		parametersChanged: make(chan struct{}, 1),
		vhostSettings:     make(chan struct{}, 1),
	}
	l.context, l.cancel = context.WithCancel(context.Background())
	l.permits.Context = l.context
	l.links.context, l.links.cancel = context.WithCancel(context.Background())
	l.links.resumption, l.links.outgoing = &b.resumption, b.outgoing
	l.links.serving, l.links.members = make(chan struct{}), map[string]*member{}
	l.clients.byDigest, l.clients.byOwner = map[clientsession.Digest]*Session{}, map[fsm.Session]*Session{}
	l.tracing = b.newTracing(number, l.verify, l.existingDispatcher)
	l.proposer = b.newProposer(l, batch)
	l.system = l.proposer.NewSystemQueue()
	l.dispatchEnv = b.newDispatchEnv(l)
	l.uploads = largebody.NewGate(largebody.Env{Machine: b.machine, Flow: b.flow, Outgoing: b.outgoing,
		Budget: b.config.Watermarks.Budget, MaxMemory: b.config.Watermarks.MaxMemory, Leadership: l.context, Go: l.start})
	l.sessionShares = fairshare.NewCounter("connections to the cluster", maxSessions+fairshare.MaxReserve)
	l.usage = quota.New(b.machine, b.flow)
	l.sweeper = b.newSweeper(l)
	l.events = events.New(events.Env{Logger: b.log, Flow: b.flow, Queue: l.proposer.NewSystemQueue(),
		NodeID: b.node.Self().NodeID, NodeName: b.NodeName, Dropped: &b.stats.eventsDropped})
	l.reader = &browse.Reader{Machine: b.machine, Repairer: b.repairer, Outgoing: b.outgoing, Leadership: l.context}
	l.duties = &term.Duties{Node: b.node, Machine: b.machine, Clock: &b.clock, WallClocks: &b.wallClocks, Logger: b.log,
		System: l.system, Levels: l.proposer.NewPriorityQueue(), Term: number, Began: l.began,
		AbandonedAfter: b.config.AbandonedAfter, SmallestBudget: b.flow.SmallestBudget, StartLinks: l.startLinks}
	l.auditor = &term.Auditor{Machine: b.machine, System: l.system, Every: b.config.AuditEvery, Suspect: b.repairer.Suspect}

	l.online = &members.Online{Node: b.node, Leadership: l.context, Go: l.start}
	l.heads = &metering.Heads{Machine: b.machine, Large: b.outgoing.Large}
	l.queues = &metering.Queues{Machine: b.machine, Clock: &b.clock, Dispatcher: l.existingDispatcher,
		Dispatchers: l.dispatchersByQueue, Delivered: l.dispatchEnv.Unacked}
	l.sampler = &metering.Sampler{Machine: b.machine, Ledger: &l.ledger, Queues: l.queues, Heads: l.heads,
		Clients: l.sampleClients, History: &b.stats.history, Term: number}
	return l
}

func (b *Broker) newTracing(term uint64, verify func(context.Context) error,
	dispatcher func(queue uint64) *dispatch.Dispatcher) *follow.Hub {
	env := follow.Env{Term: term, SetWatch: b.machine.SetWatch, Verify: verify,
		SpanRate: b.config.SpanRate, Dropped: &b.stats.traceDropped}
	env.Consumers = func(queue uint64) (n int) {
		if d := dispatcher(queue); d != nil {
			_, n = d.Counts()
		}
		return n
	}
	if export := b.config.ExportSpan; export != nil {
		env.ExportSpan = func(s follow.Span) { export(Span(s)) }
	}
	return follow.New(env)
}

func (b *Broker) newSweeper(l *leadership) *sweep.Sweeper {
	return sweep.New(sweep.Env{
		Machine:    b.machine,
		Clock:      &b.clock,
		Logger:     b.log,
		Flow:       b.flow,
		System:     l.system,
		Term:       l.term,
		Ended:      l.context.Done(),
		Dispatcher: l.existingDispatcher,
		Reserve:    l.uploads.ReserveStored,

		OpenDispatcher: l.dispatcher,
		Unrepairable:   b.repairer.Unrepairable,
	})
}

func (b *Broker) newProposer(l *leadership, lastBatch uint64) *proposer.Proposer {
	return proposer.New(proposer.Options{
		Node:          b.node,
		Machine:       b.machine,
		Clock:         &b.clock,
		Pacer:         b.flow.Pacer(),
		Stats:         &b.stats.log,
		Term:          l.term,
		LastBatch:     lastBatch,
		EntryBytes:    b.config.EntryBytes,
		MaxInFlight:   b.config.MaxInFlight,
		Overlap:       b.config.Overlap,
		MaxUnwritten:  b.config.Watermarks.MaxUnwritten,
		MaxCopies:     func() int64 { return largebody.CurrentLimits(b.flow).TransactionCopies() },
		Governor:      l.governor,
		Fail:          l.fail,
		Failed:        l.failed,
		BeforeResults: l.beforeResults,
		AfterResults:  l.afterResults,
		Events:        func(e fsm.Events, user func(int) string) { l.events.Applied(e, user) },
		Tracing:       l.tracing,
	})
}

func (l *leadership) governor(queue uint64) *consumerlag.Governor {
	if d := l.existingDispatcher(queue); d != nil {
		return d.Governor()
	}
	return nil
}

func (b *Broker) newDispatchEnv(l *leadership) *dispatch.Env {
	return &dispatch.Env{
		Term:             l.term,
		Machine:          b.machine,
		Clock:            &b.clock,
		Logger:           b.log,
		Outgoing:         b.outgoing,
		Indexes:          fairshare.Memory{Limit: cmp.Or(b.config.Watermarks.Budget, 1<<30) / 16},
		System:           l.system,
		Claims:           l.proposer.NewPriorityQueue(),
		Consumers:        &b.stats.consumers,
		Missed:           &b.stats.streamMissed,
		Began:            l.began,
		Ended:            l.context.Done(),
		LeaseValid:       b.node.LeaseValid,
		Go:               l.start,
		Schedule:         func(queue uint64, runs []fsm.Run) int { return l.sweeper.ScheduleEarly(l.context, queue, runs) },
		ReportCorruption: b.repairer.ReportCorruption,
		Unrepairable:     b.repairer.Unrepairable,
		NotifyCommit:     l.notifyCommit,
	}
}
