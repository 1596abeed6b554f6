package client

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/warrenmq/warren/protocol/native"
)

// topology records the exchanges, queues and bindings declared through the connection, durable or
// not. As in RabbitMQ's clients, they are redeclared after each reconnection, which is a no-op for
// those that still exist. It is guarded by the Connection's mu.
type topology struct {
	exchanges map[string]declaredExchange
	queues    map[string]declaredQueue
	bindings  map[string]native.Binding

	bindingsAt map[endpoint]map[string]struct{} // the keys in bindings, by source and by destination
	consumers  map[string]int                   // by queue
}

// declaredExchange and declaredQueue hold the request that creates the object if it is missing.
type (
	declaredExchange struct {
		native.ExchangeDeclare
		durability
	}
	declaredQueue struct {
		native.QueueDeclare
		durability
	}
)

// endpoint is a queue or an exchange.
type endpoint struct {
	kind uint8 // native.ToQueue or native.ToExchange
	name string
}

func endpointsOf(b *native.Binding) [2]endpoint {
	return [2]endpoint{{native.ToExchange, b.Exchange}, {b.DestinationKind, b.Destination}}
}

func (t *topology) init() {
	if t.exchanges == nil {
		t.exchanges, t.queues, t.bindings = map[string]declaredExchange{}, map[string]declaredQueue{},
			map[string]native.Binding{}
		t.bindingsAt, t.consumers = map[endpoint]map[string]struct{}{}, map[string]int{}
	}
}

// countConsumers changes the number of a queue's consumers, and returns the new number.
func (t *topology) countConsumers(queue string, by int) int {
	t.init()
	t.consumers[queue] += by
	if t.consumers[queue] == 0 {
		delete(t.consumers, queue)
	}
	return t.consumers[queue]
}

func bindingName(b *native.Binding) string {
	return fmt.Sprintf("%d %q %q %q %x", b.DestinationKind, b.Destination, b.Exchange, b.BindingKey, b.Arguments)
}

func (t *topology) addBinding(b *native.Binding) {
	t.init()
	key := bindingName(b)
	t.bindings[key] = *b
	for _, end := range endpointsOf(b) {
		if t.bindingsAt[end] == nil {
			t.bindingsAt[end] = map[string]struct{}{}
		}
		t.bindingsAt[end][key] = struct{}{}
	}
}

func (t *topology) forgetBinding(key string) {
	b, ok := t.bindings[key]
	if !ok {
		return
	}
	delete(t.bindings, key)
	for _, end := range endpointsOf(&b) {
		delete(t.bindingsAt[end], key)
		if len(t.bindingsAt[end]) == 0 {
			delete(t.bindingsAt, end)
		}
	}
}

// forget drops the bindings from and to a deleted queue or exchange.
func (t *topology) forget(kind uint8, name string) {
	for key := range t.bindingsAt[endpoint{kind, name}] {
		t.forgetBinding(key)
	}
}

// forgetQueue drops a deleted queue and its bindings.
func (t *topology) forgetQueue(name string) {
	delete(t.queues, name)
	t.forget(native.ToQueue, name)
}

// Exchange describes an exchange for [Channel.DeclareExchange].
//
// If neither Durable nor Transient is set, a new exchange is durable unless it is auto-delete, and
// an existing one may have either durability.
type Exchange struct {
	Name       string
	Kind       string         // direct, fanout, topic, headers, or a plugin type such as x-consistent-hash
	Durable    bool           // must survive a restart of the whole cluster
	Transient  bool           // must be deleted by such a restart
	AutoDelete bool           // deleted when its last binding is removed
	Internal   bool           // receives messages only from other exchanges
	Arguments  map[string]any // optional settings, such as alternate-exchange
	Passive    bool           // only check that the exchange exists
}

// Queue describes a queue for [Channel.DeclareQueue].
//
// If neither Durable nor Transient is set, a new queue is durable unless it is exclusive, auto-delete
// or has a generated name, and an existing one may have either durability.
type Queue struct {
	Name       string         // if empty, a name is generated; see QueueState.Name
	Durable    bool           // must survive a restart of the whole cluster
	Transient  bool           // must be deleted by such a restart
	Exclusive  bool           // private to this connection; deleted when it disconnects
	AutoDelete bool           // deleted when its last consumer ends
	Arguments  map[string]any // optional settings, such as x-message-ttl
	Passive    bool           // only check that the queue exists

	// These fields stand for arguments, which Arguments must not set too.
	Retry      Retry      // backoff and delivery limit
	DeadLetter DeadLetter // destination of rejected, expired and dropped messages
}

// QueueState is the state of a queue as reported by [Channel.DeclareQueue].
type QueueState struct {
	Name      string // the declared or generated name
	Messages  uint64 // messages ready for delivery; excludes unacknowledged ones
	Consumers uint32 // number of consumers
}

// DeclareExchange creates an exchange unless an equivalent one exists. It returns
// [ErrPreconditionFailed] if the exchange exists with different settings, and [ErrNotFound] if
// e.Passive is set and the exchange does not exist.
//
// Unless e.Passive is set, the exchange is declared again after each reconnection.
func (ch *Channel) DeclareExchange(ctx context.Context, e Exchange) error {
	args, err := encodeSettings(e.Arguments)
	if err != nil {
		return err
	}
	want, err := durabilityOf(e.Durable, e.Transient, e.AutoDelete)
	if err != nil {
		return err
	}
	d := native.ExchangeDeclare{Head: ch.head(0), Name: e.Name, Kind: e.Kind, Durable: want.durable, AutoDelete: e.AutoDelete,
		Internal: e.Internal, Arguments: args, Passive: e.Passive}
	record := func(*call) {
		if !d.Passive {
			ch.conn.topology.init()
			ch.conn.topology.exchanges[d.Name] = declaredExchange{d, want}
		}
	}
	return ch.declare(ctx, want, nil, record, func(rid uint64, durable bool) native.Frame {
		f := d
		f.RID, f.Durable = rid, durable
		return &f
	})
}

// DeclareQueue creates a queue unless an equivalent one exists, and returns its state. It returns
// [ErrPreconditionFailed] if the queue exists with different settings, [ErrResourceLocked] if it is
// exclusive to another connection, and [ErrNotFound] if q.Passive is set and the queue does not
// exist, or if the destination in q.DeadLetter does not.
//
// Unless q.Passive is set, the queue and the bindings made through this connection are declared
// again after each reconnection. A queue that another client has deleted is therefore recreated,
// empty. It is not recreated if this connection deleted it, or had a consumer that was cancelled by
// the deletion.
func (ch *Channel) DeclareQueue(ctx context.Context, q Queue) (QueueState, error) {
	want, err := durabilityOf(q.Durable, q.Transient, q.Exclusive || q.AutoDelete || q.Name == "")
	if err != nil {
		return QueueState{}, err
	}
	args, err := ch.prepareQueue(ctx, &q)
	if err != nil {
		return QueueState{}, err
	}
	// Generate the name here, so that a resent declaration does not create a second queue.
	if q.Name == "" && !q.Passive {
		q.Name = "warren.gen-" + rand.Text()
	}
	d := native.QueueDeclare{Head: ch.head(0), Name: q.Name, Durable: want.durable, Exclusive: q.Exclusive, AutoDelete: q.AutoDelete,
		Arguments: args, Passive: q.Passive}
	var ok native.QueueDeclareOK
	record := func(*call) {
		if !d.Passive {
			ch.conn.topology.init()
			ch.conn.topology.queues[d.Name] = declaredQueue{d, want}
		}
	}
	err = ch.declare(ctx, want, &ok, record, func(rid uint64, durable bool) native.Frame {
		f := d
		f.RID, f.Durable = rid, durable
		return &f
	})
	return QueueState{ok.Name, ok.Messages, ok.Consumers}, err
}

// DeleteExchange deletes an exchange and its bindings. If ifUnused is true and the exchange is the
// source of any binding, it returns [ErrPreconditionFailed] instead.
func (ch *Channel) DeleteExchange(ctx context.Context, name string, ifUnused bool) error {
	return ch.change(ctx, &call{conditional: ifUnused, forget: func(t *topology) {
		delete(t.exchanges, name)
		t.forget(native.ToExchange, name)
	}}, func(rid uint64) native.Frame {
		return &native.ExchangeDelete{Head: ch.head(rid), Name: name, IfUnused: ifUnused}
	})
}

// DeleteQueue deletes a queue and returns the number of ready messages that it held. It returns
// [ErrPreconditionFailed] instead if ifUnused is true and the queue has consumers, or if ifEmpty is
// true and it has messages, even if they are all unacknowledged.
func (ch *Channel) DeleteQueue(ctx context.Context, name string, ifUnused, ifEmpty bool) (uint64, error) {
	var ok native.QueueDeleteOK
	err := ch.change(ctx, &call{response: &ok, conditional: ifUnused || ifEmpty, forget: func(t *topology) {
		t.forgetQueue(name)
	}}, func(rid uint64) native.Frame {
		return &native.QueueDelete{Head: ch.head(rid), Name: name, IfUnused: ifUnused, IfEmpty: ifEmpty}
	})
	return ok.Messages, err
}

// Purge deletes the ready messages of a queue and returns their number. Unacknowledged messages are
// kept. It returns [ErrNotFound] if the queue does not exist, and [ErrNotImplemented] if it is a
// stream.
func (ch *Channel) Purge(ctx context.Context, queue string) (uint64, error) {
	var ok native.PurgeOK
	err := ch.change(ctx, &call{response: &ok}, func(rid uint64) native.Frame {
		return &native.Purge{Head: ch.head(rid), Name: queue}
	})
	return ok.Messages, err
}

// Bind routes the messages of an exchange that match key, or arguments for a headers exchange, to a
// queue. It returns [ErrNotFound] if the exchange or the queue does not exist. The binding is
// declared again after each reconnection, even if another client has removed it.
func (ch *Channel) Bind(ctx context.Context, exchange, queue, key string, arguments map[string]any) error {
	return ch.bind(ctx, native.ToQueue, exchange, queue, key, arguments)
}

// BindExchange is like [Channel.Bind], but routes messages from the exchange source to the exchange
// destination.
func (ch *Channel) BindExchange(ctx context.Context, source, destination, key string, arguments map[string]any) error {
	return ch.bind(ctx, native.ToExchange, source, destination, key, arguments)
}

func (ch *Channel) bind(ctx context.Context, kind uint8, source, destination, key string, arguments map[string]any) error {
	args, err := encodeBindingArguments(arguments)
	if err != nil {
		return err
	}
	b := native.Binding{DestinationKind: kind, Destination: destination, Exchange: source, BindingKey: key, Arguments: args}
	return ch.do(ctx, &call{onSuccess: func(*call) { ch.conn.topology.addBinding(&b) }},
		func(rid uint64) native.Frame { return &native.Bind{Head: ch.head(rid), Binding: b} })
}

// Unbind removes the binding that [Channel.Bind] created with the same parameters.
func (ch *Channel) Unbind(ctx context.Context, exchange, queue, key string, arguments map[string]any) error {
	return ch.unbind(ctx, native.ToQueue, exchange, queue, key, arguments)
}

// UnbindExchange removes the binding that [Channel.BindExchange] created with the same parameters.
func (ch *Channel) UnbindExchange(ctx context.Context, source, destination, key string, arguments map[string]any) error {
	return ch.unbind(ctx, native.ToExchange, source, destination, key, arguments)
}

func (ch *Channel) unbind(ctx context.Context, kind uint8, source, destination, key string, arguments map[string]any) error {
	args, err := encodeBindingArguments(arguments)
	if err != nil {
		return err
	}
	b := native.Binding{DestinationKind: kind, Destination: destination, Exchange: source, BindingKey: key, Arguments: args}
	return ch.change(ctx, &call{forget: func(t *topology) { t.forgetBinding(bindingName(&b)) }},
		func(rid uint64) native.Frame { return &native.Unbind{Head: ch.head(rid), Binding: b} })
}
