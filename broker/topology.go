package broker

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Exchange holds the parameters of an exchange declaration.
type Exchange struct {
	Name, Kind                    string
	Durable, AutoDelete, Internal bool
	Arguments                     []byte
}

// Queue holds the parameters of a queue declaration.
type Queue struct {
	Name                           string
	Durable, Exclusive, AutoDelete bool
	Arguments                      []byte
}

// DeclareExchange creates an exchange. It also succeeds if an equivalent one exists.
func (s *Session) DeclareExchange(ctx context.Context, e Exchange) error {
	permitted := func() error { return s.permit.ExchangeDeclaration(e.Name, e.Arguments) }
	if err := permitted(); err != nil {
		return err
	}
	c := fsm.PutExchange{Vhost: s.Vhost.Number, Name: e.Name, Type: e.Kind, Durable: e.Durable,
		AutoDelete: e.AutoDelete, Internal: e.Internal, Arguments: e.Arguments}
	_, err := s.declareTopology(ctx, c, permitted)
	return err
}

// declareTopology runs a PutExchange, PutQueue or PutBinding, and returns the state of a declared
// queue. One that changes nothing is answered without a log entry (rule 10). permitted repeats the
// caller's permission check after the wait for that.
func (s *Session) declareTopology(ctx context.Context, c fsm.Command, permitted func() error) (QueueState, error) {
	l := s.leadership
	queue, isQueue := c.(fsm.PutQueue)
	if r, unchanged := s.machine.Redeclaration(c); unchanged {
		var state QueueState
		read := func() {
			if r, unchanged = s.machine.Redeclaration(c); isQueue {
				state = s.queueState(queue.Name, r.Queue, r.Messages)
			}
		}
		failed := l.readRedeclared(ctx, s.submissions, r.Queue, read)
		if err := cmp.Or(ctx.Err(), permitted()); err != nil {
			return QueueState{}, err
		}
		// After a failure the log decides: it outlasts a leadership transfer, or reports the loss.
		if failed == nil && unchanged {
			if isQueue {
				l.ledger.CountRedeclaration(&s.stats.totals)
			}
			return state, nil
		}
	}
	r, err := s.declare(ctx, c)
	if err != nil || !isQueue {
		return QueueState{}, err
	}
	return s.queueState(queue.Name, r.Queue, r.Messages), nil
}

// readRedeclared calls read, possibly twice, behind a read barrier that waits only for the commands
// that a session's redeclaration must reflect. queue is 0 unless read counts a queue's messages.
func (l *leadership) readRedeclared(ctx context.Context, own *proposer.Queue, queue uint64, read func()) error {
	if err := own.WaitUrgent(ctx); err != nil {
		return err
	}
	if queue != 0 {
		own.AwaitUnanswered(ctx)
		l.sweeper.AwaitDeadLetters(ctx, own)
	}
	if err := l.verify(ctx); err != nil {
		return err
	}
	if d := l.existingDispatcher(queue); d != nil {
		if unacked, _ := d.Counts(); unacked > 0 {
			return own.ReadBetweenSettlements(ctx, read)
		}
	}
	read()
	return nil
}

// ExchangeExists implements a passive exchange declaration. It fails with NotFound if the exchange
// does not exist.
func (s *Session) ExchangeExists(ctx context.Context, name string) error {
	if err := s.readBarrier(ctx); err != nil {
		return err
	}
	if _, ok := s.machine.Exchange(s.Vhost.Number, name); !ok {
		return s.noExchange(name)
	}
	return nil
}

func (s *Session) noExchange(name string) error {
	return errorf(fsm.NotFound, "NOT_FOUND - no exchange '%s' in vhost '%s'", name, s.Vhost.Name)
}

// exchangeCache holds the exchanges that a session recently looked up.
type exchangeCache struct {
	mu      sync.Mutex
	version uint64 // Machine.ExchangesVersion when the cache was filled; guarded by mu
	found   map[string]fsm.ExchangeInfo
}

// FindExchange looks up an exchange in the locally applied state without waiting. It is cheap
// enough to call for each publish, and sees every declaration that has been answered.
func (s *Session) FindExchange(name string) (fsm.ExchangeInfo, bool) {
	c := &s.exchanges
	version := s.machine.ExchangesVersion()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.version != version || len(c.found) >= maxExchangesCached {
		c.version, c.found = version, nil
	}
	info, ok := c.found[name]
	if !ok {
		if info, ok = s.machine.Exchange(s.Vhost.Number, name); ok {
			if c.found == nil {
				c.found = map[string]fsm.ExchangeInfo{}
			}
			c.found[info.Name] = info
		}
	}
	return info, ok
}

// readBarrier waits until the state reflects this session's commands and everything confirmed to
// any client (rule 10).
func (s *Session) readBarrier(ctx context.Context) error {
	if err := s.Settled(ctx); err != nil {
		return err
	}
	return s.leadership.verify(ctx)
}

// DeleteExchange removes an exchange.
func (s *Session) DeleteExchange(ctx context.Context, name string, ifUnused bool) (err error) {
	defer s.permit.AuditRemoval("exchange.delete", name, &err)
	if err := s.permit.Exchange(auth.Configure, name); err != nil {
		return err
	}
	c := fsm.DeleteExchange{Vhost: s.Vhost.Number, Name: name, IfUnused: ifUnused}
	return s.deleteInSteps(ctx, func() ([]fsm.Command, int) { return s.machine.ExchangeDeletionStep(c) }, c)
}

// QueueState is the result of a queue declaration.
type QueueState struct {
	Name      string
	Ready     uint64
	Consumers uint32
}

// DeclareQueue creates a queue. It also succeeds if an equivalent one exists. An empty name is
// generated. Names that start with "amq." are refused, including generated ones, except that a
// reply address succeeds while its consumer exists.
func (s *Session) DeclareQueue(ctx context.Context, q Queue) (QueueState, error) {
	if q.Name == "" {
		q.Name = reserved.NewName("amq.gen-")
	} else if strings.HasPrefix(q.Name, ReplyQueue) {
		return s.replyState(q.Name)
	} else if strings.HasPrefix(q.Name, "amq.") {
		return QueueState{}, errorf(fsm.AccessRefused,
			"ACCESS_REFUSED - queue name '%s' contains reserved prefix 'amq.*'", q.Name)
	}
	permitted := func() error { return s.permit.QueueDeclaration(q.Name, q.Arguments) }
	if err := permitted(); err != nil {
		return QueueState{}, err
	}
	c := fsm.PutQueue{Vhost: s.Vhost.Number, Name: q.Name, Durable: q.Durable, Exclusive: q.Exclusive,
		AutoDelete: q.AutoDelete, Arguments: q.Arguments, Owner: ownerOf(s)}
	defaults := s.leadership.currentDefaults()
	s.machine.ApplyQueueDefaults(&c, defaults.QueueType, defaults.RelaxedRedeclare)
	var ignored error
	if len(q.Arguments) > 0 {
		ignored = resultError(s.machine.CheckIgnoredArguments(&c))
	}
	if ignored != nil && s.Client.protocol().RefusesIgnoredArguments() {
		return QueueState{}, ignored
	}
	if q.Exclusive {
		s.markOwner()
		if r := s.record.Load(); r != nil {
			r.Create()
		}
	}
	state, err := s.declareTopology(ctx, c, permitted)
	if err != nil {
		return QueueState{}, explainStreamRefusal(err, s.machine.FeatureLevel())
	}
	if ignored != nil {
		s.log.ignoredArguments.Warn(s.log.Logger, "ignored a queue argument, as RabbitMQ does", "reason", ignored)
	}
	return state, nil
}

// queueState returns the result of a declaration, excluding unacknowledged messages from the count.
// For a queue with a length limit it reads the current message count instead of using the given
// one, which may be stale and exceed the limit.
func (s *Session) queueState(name string, number, messages uint64) QueueState {
	out := QueueState{Name: name, Ready: messages}
	if d := s.leadership.existingDispatcher(number); d != nil {
		unacked, consumers := d.Counts()
		if q, ok := s.machine.QueueByNumber(number); ok && q.Limited {
			messages, unacked = q.Messages, s.leadership.queues.ReportedUnacked(q, unacked)
		}
		out.Ready = messages - min(messages, unacked)
		out.Consumers = uint32(consumers)
	}
	return out
}

// replyState answers the declaration of a reply address.
func (s *Session) replyState(name string) (QueueState, error) {
	if !s.ReplyAlive(name) {
		return QueueState{}, s.noQueue(name)
	}
	return QueueState{Name: name, Consumers: 1}, nil
}

// QueueExists implements a passive queue declaration, which counts as a use of the queue for
// x-expires.
func (s *Session) QueueExists(ctx context.Context, name string) (QueueState, error) {
	if strings.HasPrefix(name, ReplyQueue) {
		return s.replyState(name)
	}
	if err := s.submissions.WaitVisible(ctx); err != nil {
		return QueueState{}, err
	}
	// A queue that exists after the renewal will not expire for a full period. A missing or locked
	// queue is reported below, after verifying leadership.
	if q, err := s.queue(name); err == nil && !q.InUse && s.machine.Expires(q.Number) {
		if _, err := s.submissions.Call(ctx, fsm.UseQueue{Queue: q.Number}); err != nil {
			return QueueState{}, err
		}
	}
	if err := s.submissions.AwaitOthers(ctx); err != nil {
		return QueueState{}, err
	}
	s.leadership.sweeper.AwaitDeadLetters(ctx, s.submissions)
	if err := s.readBarrier(ctx); err != nil {
		return QueueState{}, err
	}
	q, err := s.queue(name)
	if err != nil {
		return QueueState{}, err
	}
	if d := s.leadership.existingDispatcher(q.Number); d != nil {
		if err := d.Flush(ctx); err != nil {
			return QueueState{}, err
		}
		if q, err = s.queue(name); err != nil {
			return QueueState{}, err
		}
	}
	return s.queueState(name, q.Number, q.Messages), nil
}

// describeQueue answers link.DescribeQueue.
func (s *Session) describeQueue(ctx context.Context, name string) (*link.Answer, error) {
	answer, err := queueAnswer(s.QueueExists(ctx, name))
	q := fsm.QueueInfo{Exclusive: true, AutoDelete: true} // describes a reply address
	if err == nil && !strings.HasPrefix(name, ReplyQueue) {
		q, err = s.queue(name)
	}
	if err != nil {
		return nil, err
	}
	node := s.leadership.node
	d := &link.QueueDetails{Type: "classic", Leader: s.leadership.nodeName(node.Self().NodeID),
		Queue: link.Queue{Name: name, Durable: q.Durable, Exclusive: q.Exclusive, AutoDelete: q.AutoDelete,
			Arguments: q.Arguments}}
	if types := permit.TextArguments(q.Arguments, "x-queue-type"); len(types) > 0 && types[0] != "" {
		d.Type = types[0]
	}
	for _, m := range node.Members() {
		d.Replicas = append(d.Replicas, s.leadership.nodeName(m.NodeID))
	}
	answer.Details = d
	return answer, nil
}

// Binding holds the parameters of Bind and Unbind.
type Binding struct {
	Kind                     fsm.DestinationKind
	Destination, Source, Key string
	Arguments                []byte
}

// Bind creates a binding.
func (s *Session) Bind(ctx context.Context, b Binding) error {
	permitted := func() error { return b.check(s.permit) }
	if err := permitted(); err != nil {
		return err
	}
	_, err := s.declareTopology(ctx, fsm.PutBinding{Vhost: s.Vhost.Number, Source: b.Source,
		Kind: b.Kind, Destination: b.Destination, Key: b.Key, Arguments: b.Arguments, Session: ownerOf(s)}, permitted)
	return err
}

// check refuses a binding that is not permitted or must not reach the log.
func (b *Binding) check(user *permit.Checker) error {
	if err := user.Binding(b.Kind, b.Destination, b.Source, b.Key); err != nil {
		return err
	}
	if b.Kind > fsm.ToExchange {
		return errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - invalid binding destination type %d; use a queue (0) or an exchange (1)", b.Kind)
	}
	if b.Kind == fsm.ToQueue && strings.HasPrefix(b.Destination, ReplyQueue) {
		return errorf(fsm.AccessRefused, "ACCESS_REFUSED - cannot bind or unbind to a volatile (direct reply-to) queue")
	}
	return nil
}

// Unbind removes a binding.
func (s *Session) Unbind(ctx context.Context, b Binding) error {
	if err := b.check(s.permit); err != nil {
		return err
	}
	_, err := s.submissions.Call(ctx, fsm.DeleteBinding{Vhost: s.Vhost.Number, Source: b.Source,
		Kind: b.Kind, Destination: b.Destination, Key: b.Key, Arguments: b.Arguments, Session: ownerOf(s)})
	return err
}

// Limits of the answer to link.FindBindings.
const (
	maxFoundBindings     = 4096
	maxFoundBindingBytes = 1 << 20 // of their arguments
)

// bindingArguments returns the arguments of each binding that otherwise equals b.
func (s *Session) bindingArguments(ctx context.Context, b Binding) (arguments [][]byte, err error) {
	if err := b.check(s.permit); err != nil {
		return nil, err
	}
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	list, bytes := s.machine.ListBindingsBetween(s.Vhost.Number, b.Source, b.Kind, b.Destination, &b.Key), 0
	for found := range list.Range(0, list.Len()) {
		bytes += len(found.Arguments)
		if bytes > maxFoundBindingBytes || list.Len() > maxFoundBindings {
			return nil, errorf(fsm.ContentTooLarge, "CONTENT_TOO_LARGE - the result exceeds %d bindings or "+
				"%d bytes of arguments: list them with the management API", maxFoundBindings, maxFoundBindingBytes)
		}
		arguments = append(arguments, found.Arguments)
	}
	return arguments, nil
}

// PutVhost creates a virtual host. A stored user who creates one gets full access to it.
func (s *Session) PutVhost(ctx context.Context, name string) (err error) {
	defer s.permit.Audit("vhost.put", &err, slog.String("vhost", name))
	if err := s.permit.Require(auth.Administrator); err != nil {
		return err
	}
	if name == "" || len(name) > fsm.MaxNameBytes {
		return errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - a vhost name must have 1 to %d bytes, got %d", fsm.MaxNameBytes, len(name))
	}
	creator := ""
	if user := s.permit.Access(); user.IsStored() {
		creator = user.Name
	}
	create, rest := s.leadership.defaults.VhostCreation(s.machine, name, creator)
	if r, err := s.submissions.Call(ctx, create); err != nil || !r.Created || len(rest) == 0 {
		return err
	}
	return s.leadership.newImporter(s.submissions).Apply(context.WithoutCancel(ctx), rest)
}

// DeleteVhost deletes a virtual host with its contents and ends its sessions, possibly including
// this one. answer is called after the deletion and before the sessions end. A large vhost is
// emptied in steps first, so after an error it may remain with part of its contents.
func (s *Session) DeleteVhost(ctx context.Context, name string, answer func()) (err error) {
	defer s.permit.Audit("vhost.delete", &err, slog.String("vhost", name))
	if err := s.permit.Require(auth.Administrator); err != nil {
		return err
	}
	defer s.leadership.auditRevocations("", s.permit.Actor)()
	info, found := s.machine.Vhost(name)
	s.Answering(func() {
		step := func() ([]fsm.Command, int) { return s.machine.VhostDeletionStep(info.Number) }
		if err = s.deleteInSteps(ctx, step, fsm.DeleteVhost{Name: name}); err == nil {
			answer()
		}
	})
	if err != nil {
		return err
	}
	if found { // the sessions cannot resume without their vhost, so an error does not matter
		_, _ = s.leadership.endSessions(fmt.Sprintf("vhost '%s' is deleted", name),
			func(other *Session) bool { return other.Vhost.Number == info.Number })
	}
	return nil
}
