package federation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	suffixA, suffixB = " A", " B"

	// bindingsPerCall is the number of changes that share a round trip.
	bindingsPerCall = 128
	// Each check makes some bindings again, in case they were deleted on the upstream. All have had their
	// turn after checksPerRound.
	checkInterval  = 30 * time.Second
	checksPerRound = 10
	// pauseFactor is the ratio of the pause after listing the bindings to the time that this took.
	pauseFactor = 4
)

// binder copies the bindings of a local exchange to the upstream, for the duration of one connection.
//
// There, they lead from the source exchange to an internal one, which feeds the link's queue. AMQP
// cannot list bindings, so outdated ones are removed by alternating between two internal exchanges. The
// old one is deleted only when the new one is complete. A message that passes both is queued once.
type binder struct {
	link          *link
	control       shovel.Control
	upstreamVhost string
	local         bool // that vhost is in this cluster
	queue         string

	suffix  string           // of the internal exchange in use
	bound   map[binding]bool // false for one to make again; nil until rebuild has succeeded
	refused map[binding]bool // those of bound that the upstream's topic permissions forbid
	due     []binding        // those that this round of checks has yet to make again
	shared  bool             // the last check found another consumer
	listing time.Duration    // how long the last call of wanted took
}

type binding struct{ key, arguments string }

// checkBindings wakes the link's binder if the local bindings have changed.
func (l *link) checkBindings() {
	if l.kind != exchangeKind {
		return
	}
	if version := l.watch.State().BindingsVersion(l.Parameter.Vhost.Number, l.local); version != l.bindingsVersion {
		l.bindingsVersion = version
		select {
		case l.bindingsChanged <- struct{}{}:
		default:
		}
	}
}

// follow implements shovel.Attachment.Follow.
func (b *binder) follow(ctx context.Context, stop <-chan struct{}) error {
	interval := checkInterval
	if expires := time.Duration(b.link.settings.Expires) * time.Millisecond; expires > 0 {
		interval = min(interval, max(expires/3, time.Second))
	}
	check := time.NewTicker(interval)
	defer check.Stop()
	for checking := false; ; {
		var err error
		if b.bound != nil {
			err = b.update(ctx, checking)
		}
		if b.bound == nil || shovel.Refusal(err) == amqp091.NotFound {
			err = b.rebuild(ctx)
		}
		if errors.Is(err, errDeleted) { // the Planner is about to stop the link
			return nil
		} else if err != nil {
			return fmt.Errorf("bind to exchange %q: %w", b.link.remote, err)
		}
		select {
		case <-stop:
		case <-time.After(pauseFactor * b.listing):
		}
		checking = true
		select {
		case <-stop:
			return nil
		case <-b.link.bindingsChanged:
			checking = false
		case <-b.control.Done(): // the check returns the cause
		case <-check.C:
		}
	}
}

// rebuild replaces whatever bindings the upstream has. It starts over once if its exchange is deleted
// meanwhile, as by a former leader that is switching in the opposite direction.
func (b *binder) rebuild(ctx context.Context) error {
	if err := b.alternate(ctx); shovel.Refusal(err) != amqp091.NotFound {
		return err
	}
	return b.alternate(ctx)
}

// alternate switches to a new internal exchange. If both exist, either may be incomplete, so one is
// completed before the other is made anew.
func (b *binder) alternate(ctx context.Context) error {
	source, ok := b.link.watch.State().Exchange(b.link.Parameter.Vhost.Number, b.link.local)
	if !ok {
		return errDeleted
	}
	if err := b.mark(ctx); err != nil { // another cluster may have taken over
		return err
	}
	hasSource, errSource := b.exists(ctx, b.link.remote)
	hasA, errA := b.exists(ctx, b.queue+suffixA)
	hasB, errB := b.exists(ctx, b.queue+suffixB)
	err := cmp.Or(errSource, errA, errB)
	if err == nil && !hasSource {
		_, err = b.control.Do(ctx, &amqp091.ExchangeDeclare{Exchange: b.link.remote, Type: source.Type,
			Durable: source.Durable, AutoDelete: source.AutoDelete, Arguments: source.Arguments})
	}
	if err == nil && hasA {
		err = b.switchTo(ctx, suffixB, suffixA, hasB)
	}
	if err == nil && (!hasA || hasB) {
		err = b.switchTo(ctx, suffixA, suffixB, false)
	}
	return err
}

func (b *binder) exists(ctx context.Context, exchange string) (bool, error) {
	_, err := b.control.Do(ctx, &amqp091.ExchangeDeclare{Exchange: exchange, Passive: true})
	if shovel.Refusal(err) == amqp091.NotFound {
		return false, nil
	}
	return err == nil, err
}

func (b *binder) switchTo(ctx context.Context, suffix, other string, exists bool) error {
	b.suffix, b.bound, b.due, b.refused = suffix, nil, nil, map[binding]bool{}
	if !exists {
		if err := b.declareInternal(ctx); err != nil {
			return err
		}
	}
	if _, err := b.control.Do(ctx, &amqp091.QueueBind{Queue: b.queue, Exchange: b.queue + suffix}); err != nil {
		return err
	}
	if err := b.update(ctx, false); err != nil {
		return err
	}
	_, err := b.control.Do(ctx, &amqp091.ExchangeDelete{Exchange: b.queue + other, NoWait: true}, b.probe())
	return err
}

// probe returns a request that fails unless the internal exchange exists.
func (b *binder) probe() amqp091.Method {
	return &amqp091.ExchangeDeclare{Exchange: b.queue + b.suffix, Passive: true}
}

func (b *binder) declareInternal(ctx context.Context) error {
	l := b.link
	m := &amqp091.ExchangeDeclare{Exchange: b.queue + b.suffix, Type: "x-federation-upstream", Durable: true,
		AutoDelete: true, Internal: true, Arguments: encode(amqp091.Map{purposeArgument: purpose,
			"x-max-hops": l.settings.MaxHops, "x-downstream-name": l.cluster, "x-downstream-vhost": l.Parameter.Vhost.Name})}
	if !l.useFanout.Load() {
		_, err := b.control.Do(ctx, m)
		if code := shovel.Refusal(err); code != amqp091.CommandInvalid && code != amqp091.PreconditionFailed {
			return err
		}
		l.useFanout.Store(true) // also for the next attempt, because some brokers close the connection
	}
	m.Type = "fanout"
	_, err := b.control.Do(ctx, m)
	return err
}

// update adds the missing bindings and those that are due. Only then does it remove the outdated ones.
func (b *binder) update(ctx context.Context, checking bool) error {
	wanted, err := b.wanted()
	if err != nil {
		return err
	}
	if checking {
		if err := b.checkQueue(ctx); err != nil {
			return err
		}
		b.markDue()
	}
	var added, removed []binding
	for k := range wanted {
		if !b.bound[k] {
			added = append(added, k)
		}
	}
	for k := range b.bound {
		if !wanted[k] {
			removed = append(removed, k)
		}
	}
	for part := range slices.Chunk(append(added, removed...), bindingsPerCall) {
		if err := b.change(ctx, part, wanted); err != nil {
			return err
		}
	}
	b.bound = wanted
	b.link.refused.Store(int64(len(b.refused)))
	return nil
}

var topicRefused = regexp.MustCompile(`^ACCESS_REFUSED - (\w+ )?access to topic '`) // RabbitMQ may add "read"

// change makes the bindings of a list that are wanted, and removes the others. It passes over those that
// a topic permission forbids, because any application here could otherwise stop the link.
func (b *binder) change(ctx context.Context, list []binding, wanted map[binding]bool) error {
	var methods []amqp091.Method
	for _, k := range list {
		delete(b.refused, k)
		m := &amqp091.ExchangeBind{Destination: b.queue + b.suffix, Source: b.link.remote, RoutingKey: k.key,
			Arguments: amqp091.Table(k.arguments), NoWait: true}
		if wanted[k] {
			methods = append(methods, m)
		} else {
			methods = append(methods, (*amqp091.ExchangeUnbind)(m))
		}
	}
	_, err := b.control.Do(ctx, append(methods, b.probe())...)
	if !topicRefused.MatchString(shovel.RefusalText(err)) {
		return err
	}
	if len(list) == 1 {
		if wanted[list[0]] {
			b.refused[list[0]] = true
		}
		return nil
	}
	if err := b.change(ctx, list[:len(list)/2], wanted); err != nil {
		return err
	}
	return b.change(ctx, list[len(list)/2:], wanted)
}

// markDue marks the bindings that the current check makes again.
func (b *binder) markDue() {
	if len(b.due) == 0 {
		b.due = slices.Collect(maps.Keys(b.bound))
	}
	n := min(len(b.due), max(bindingsPerCall, len(b.bound)/checksPerRound+1))
	for _, k := range b.due[:n] {
		if b.bound[k] {
			b.bound[k] = false
		}
	}
	b.due = b.due[n:]
}

var sharedWarning = errShared.Error()

// checkQueue keeps the queue from expiring while the link has no consumer, and warns of a second one.
// The link itself has two only for a moment.
func (b *binder) checkQueue(ctx context.Context) error {
	q, err := inspect(ctx, b.control, b.queue, false)
	if b.shared && q.Consumers > 1 {
		b.link.warning.Store(&sharedWarning)
	} else {
		b.link.warning.CompareAndSwap(&sharedWarning, nil)
	}
	b.shared = q.Consumers > 1
	return err
}

// wanted returns the bindings that the upstream needs.
func (b *binder) wanted() (map[binding]bool, error) {
	began, l := time.Now(), b.link
	list := l.watch.State().ListBindingsFrom(l.Parameter.Vhost.Number, l.local)
	if e, _ := l.watch.State().Exchange(l.Parameter.Vhost.Number, l.local); e.Number != l.number {
		return nil, errDeleted
	}
	wanted, plain := make(map[binding]bool, len(b.bound)), b.propagate(nil)
	var bytes int64
	for local := range list.Range(0, list.Len()) {
		k, size := binding{local.Key, plain}, bindingBytes
		if len(local.Arguments) > 0 {
			k.arguments = b.propagate(local.Arguments)
			size += len(k.arguments)
		}
		if k.arguments == "" || wanted[k] {
			continue
		}
		wanted[k], bytes = true, bytes+int64(size)
		if bytes > l.memory.own && !l.memory.resize(bytes) {
			return nil, errBindingMemory
		}
	}
	l.memory.resize(bytes)
	b.listing = time.Since(began)
	return wanted, nil
}

// propagate returns the arguments that a binding has on the upstream. It returns "" for the binding of
// a downstream that no message from there could reach.
func (b *binder) propagate(arguments amqp091.Table) string {
	l, vhost := b.link, b.link.Parameter.Vhost.Name
	hops, earlier := l.settings.MaxHops, entries(arguments, boundFrom)
	if len(earlier) > 0 {
		hops = min(hops, integer(earlier[0], "hops")-1)
	}
	if hops < 1 || slices.ContainsFunc(earlier, func(e amqp091.Table) bool {
		return text(e, "cluster-name") == b.control.Cluster() && text(e, "vhost") == b.upstreamVhost
	}) {
		return ""
	}
	var fields []byte
	if text(arguments, "x-match") == "all-with-x" { // no message has the header x-bound-from
		fields = encode(amqp091.Map{"x-match": "all"})
	}
	// The suffix keeps the bindings of the two internal exchanges distinct on further upstreams.
	hop := encode(amqp091.Map{"cluster-name": l.cluster, "vhost": vhost, exchangeKind: vhost + ":" + l.local + b.suffix,
		"hops": int16(hops)})
	return string(withFields(arguments, appendEntries(fields, boundFrom, hop, earlier)))
}
