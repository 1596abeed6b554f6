package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel/amqpclient"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// minReconnectDelay keeps a failing shovel from occupying a processor.
const minReconnectDelay = 100 * time.Millisecond

// shovel runs one definition.
type shovel struct {
	lifetime        // of the current attempt
	evict    func() // ends that attempt
	slot     *fairshare.Lease

	admission *admission
	uploads   *uploadGate
	bodies    storedBodies
	watch     broker.ParameterWatch
	config    *Config
	memory    *memory
	parameter fsm.ParameterInfo
	spec      *spec.Spec
	status    *tracker
	stream    *streamReader
	queue     *exchangeQueue // nil unless the source is an exchange

	managed    *Managed    // nil for a shovel that a parameter defines
	attachment *Attachment // of the current attempt, if it is managed
	detach     func()      // ends that attachment; while follow runs, it owns both

	returns      returns
	oneConsumer  bool // the source has refused a second consumer
	refusedCheck bool // it has closed the previous connection in checkClassic
}

// run forwards messages, reconnecting after failures, and reports whether it reached its limit.
func (s *shovel) run(ctx context.Context) (finished bool) {
	if s.spec.Source.DeleteAfter != spec.Never {
		s.resumeCount()
	}
	if from := &s.spec.Source; from.DeleteAfter == spec.AfterCount {
		s.status.progress.setLimit(from.Count)
	}
	defer s.status.sent(nil)
	var failure error
	for {
		err := s.attemptInSlot(ctx, failure)
		failure = nil
		switch {
		case err == nil || ctx.Err() != nil:
			return err == nil
		case errors.Is(err, errEvicted):
			s.status.waiting.Store(true)
			s.status.set(Starting, "")
			_ = sleep(ctx, evictionPause)
		case !errors.Is(err, errStartOver):
			failure = err
			s.status.failed(err)
			if isFatal(err) || s.reconnectDelay() == 0 {
				return false
			}
		}
	}
}

var errEvicted = errors.New("the shovel's slot went to another vhost")

// attemptInSlot makes the attempt that follows a failure, which may be nil.
func (s *shovel) attemptInSlot(ctx context.Context, failure error) error {
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	if s.awaitSlot(running, failure, func() { stop(errStartOver) }) != nil {
		return context.Cause(running)
	}
	l, end := newLifetime(running)
	defer end()
	s.lifetime, s.evict = l, func() { stop(errEvicted) }
	attempt := s.attempt
	if s.managed != nil {
		attempt = s.attemptManaged
	}
	err := attempt()
	s.slot.Release()
	if err != nil && !isFatal(err) && running.Err() != nil {
		return context.Cause(running)
	}
	return err
}

// reopenDestination replaces the destination of a running attempt. After a failure, the shovel waits
// without its slot, but keeps its source. Both results are nil if the call must be repeated.
func (s *shovel) reopenDestination(failure error) (destination, error) {
	ctx, cancel := context.WithCancel(s.running)
	defer cancel()
	if failure == nil && s.commitSlot() {
		return s.openDestination(ctx)
	}
	if s.awaitSlot(ctx, failure, cancel) != nil {
		return nil, s.running.Err()
	}
	to, err := s.openDestination(ctx)
	if err == nil && !s.commitSlot() {
		_ = to.close(ctx)
		return nil, nil
	}
	return to, err
}

func (s *shovel) reconnectDelay() time.Duration {
	if s.spec.ReconnectDelay == 0 {
		return 0
	}
	return max(s.spec.ReconnectDelay, minReconnectDelay)
}

// attempt connects both ends and forwards messages until the source fails. The destination is
// connected first, so that no message is taken while it is unreachable.
func (s *shovel) attempt() error {
	if s.queue != nil {
		if err := s.bindExchange(); err != nil {
			return err
		}
	}
	first, err := s.openDestination(s.running)
	if err != nil {
		return fmt.Errorf("destination: %w", err)
	}
	out := &outlet{current: first, reopen: s.reopenDestination, retries: s.reconnectDelay() > 0, bodies: s.bodies,
		status: s.status, setter: newSetterCheck(s.watch, &s.parameter), limit: maxBatch}
	defer out.disconnect(s.lifetime, nil)
	if to, ok := out.current.(*localDestination); ok && s.stream.copies() {
		cursor, err := to.copied(s.running)
		if err != nil {
			return fmt.Errorf("destination: %w", err)
		}
		s.stream.resumeCopy(cursor.Offset, cursor.Origin)
	}
	progress := s.status.progress
	defer progress.pending.Store(0)
	in := newInbox(s.memory, s.parameter.Vhost.Number, progress, s.spec.Source.Prefetch)
	from, err := s.openSource(in)
	if err != nil {
		return sourceError(err)
	}
	hop := func() amqp091.Map { return describeHop(s.status.snapshot(), s.config.Broker.ClusterName()) }
	rewriter := &rewriter{to: &s.spec.Destination, hop: hop, moves: s.spec.Source.Queue != ""}
	t := &transfer{lifetime: s.lifetime, spec: s.spec, source: from, inbox: in, outlet: out, progress: progress,
		stream: s.stream, rewrite: rewriter.apply, oneConsumer: &s.oneConsumer, refusedCheck: &s.refusedCheck,
		log: s.status.log, exchangeQueue: s.queue, dropped: map[uint64]bool{}}
	t.remote, _ = from.(*remoteSource)
	if a := s.attachment; a != nil {
		t.rewrite, t.demand = a.rewrite, a.Demand
	}
	defer s.follow(in)()
	if err = t.prepare(); err == nil {
		if countsRequeues(from) && !s.stream.isStream {
			var end func()
			t.finishing, end = extend(s.running, finishTimeout)
			defer end()
		}
		err = t.run(func() {
			s.commitSlot()
			s.status.setConsuming(true)
		})
	}
	s.status.setConsuming(false)
	arrivals := in.close()
	return s.returns.check(arrivals, cmp.Or(err, sourceError(from.close(s.draining))))
}

// connectionName names an end in lists of connections.
func (s *shovel) connectionName(end string) string {
	if s.managed != nil {
		return s.managed.connectionName(end)
	}
	return connectionName(&s.parameter, end)
}

func connectionName(p *fsm.ParameterInfo, end string) string {
	return fmt.Sprintf("Shovel %s (%s, vhost %s)", p.Name, end, p.Vhost.Name)
}

func (c *Config) dialer(name string) amqpclient.Dialer {
	return amqpclient.Dialer{Dial: c.Dial, Name: name, Version: c.Version}
}

func (s *shovel) openSource(in *inbox) (source, error) {
	from, name := &s.spec.Source, s.connectionName("source")
	var reserve reserveFunc // only an upload copies the body
	if !slices.ContainsFunc(s.spec.Destination.URIs, isRemote) {
		reserve = s.config.Broker.ReserveIncoming
	}
	opened, u, err := openFirst(from.URIs, func(u spec.URI) (source, error) {
		if u.Local {
			return openLocalSource(s.running, localEnd{s.config.Broker, u, name, s.checkTie}, from, in)
		}
		return openRemoteSource(s.running, s.config.dialer(name), u, from, in, s.config, reserve)
	})
	if err != nil {
		return nil, err
	}
	s.status.sourceOpened(u, opened)
	if from.Poll {
		return newPoller(opened, in), nil
	}
	return opened, nil
}

func (s *shovel) openDestination(ctx context.Context) (destination, error) {
	to, name := &s.spec.Destination, s.connectionName("destination")
	limits := deferral{machine: s.watch.State(), messages: uint64(s.spec.Source.Prefetch)}
	if s.managed != nil {
		limits.bytes = linkDeferredBytes
	}
	opened, u, err := openFirst(to.URIs, func(u spec.URI) (destination, error) {
		if u.Local {
			return openLocalDestination(ctx, localEnd{s.config.Broker, u, name, s.checkTie}, to, s.uploads, limits)
		}
		return openRemoteDestination(ctx, s.config.dialer(name), u, to)
	})
	if err != nil {
		return nil, err
	}
	if to.Queue != "" {
		if _, _, err := ensureQueue(ctx, opened, &to.End); err != nil {
			_ = opened.close(s.draining)
			return nil, err
		}
	}
	s.status.destinationOpened(u, opened)
	return opened, nil
}

// deleteParameter removes the definition of a finished shovel, unless it has been replaced. It
// retries until the shovel is stopped.
func (s *shovel) deleteParameter(running context.Context) {
	l, end := newLifetime(running)
	defer end()
	p := &s.parameter
	for {
		session, err := s.config.Broker.Operate(broker.Client{User: systemUser, Protocol: protocols.Direct.Name()}, p.Vhost.Name)
		if err == nil {
			if session.Vhost.Number == p.Vhost.Number {
				err = session.DeleteParameter(l.draining, spec.Component, p.Name, p.Value)
			}
			session.Close()
		}
		if err == nil || hasCode(err, fsm.NotFound) || sleep(running, maxRetry) != nil {
			return
		}
	}
}
