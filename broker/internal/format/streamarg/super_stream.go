package streamarg

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The arguments that mark the exchange of a super stream, and that order its bindings.
const (
	superStreamArgument    = "x-super-stream"
	partitionOrderArgument = "x-stream-partition-order"
)

// digestArgument of an exchange holds Creation.Digest. A redeclaration neither compares nor changes it,
// so it tells which of several concurrent creations was first.
const digestArgument = "x-partitions-digest"

// maxBindings limits the bindings of an exchange that is read as a super stream.
const maxBindings = 16_384

// SuperStream describes an exchange and the streams that are bound to it.
type SuperStream struct {
	Marked     bool        // the exchange was declared as a super stream
	Digest     string      // of the Creation that declared the exchange; "" if none did
	Partitions []Partition // by Order
}

// Partition is a stream that is bound to the exchange of a super stream.
type Partition struct {
	Stream string
	Number uint64
	Order  int64 // not negative, or -1 if the binding has none
}

// ReadSuperStream lists the partitions of a super stream or, unless key is nil, the streams to which it
// routes that key.
func ReadSuperStream(m *fsm.Machine, vhost fsm.VhostInfo, name string, key *string) (*SuperStream, fsm.Result) {
	e, found := m.Exchange(vhost.Number, name)
	bindings := m.ListBindingsFrom(vhost.Number, name)
	switch {
	case !found:
		return nil, fsm.Result{Code: fsm.NotFound,
			Message: fmt.Sprintf("NOT_FOUND - no super stream '%.255s' in vhost '%s'", name, vhost.Name)}
	case bindings.Len() > maxBindings:
		return nil, fsm.Result{Code: fsm.PreconditionFailed, Message: fmt.Sprintf("PRECONDITION_FAILED - exchange '%s' in "+
			"vhost '%s' is not a super stream, which has at most %d bindings", name, vhost.Name, maxBindings)}
	}
	super := new(SuperStream)
	mark, _ := amqp091.Table(e.Arguments).Lookup(superStreamArgument)
	isTrue, _ := mark.Bool()
	text, _ := textOf(mark)
	super.Marked = isTrue || string(text) == "true"
	digest, _ := amqp091.Table(e.Arguments).Lookup(digestArgument)
	super.Digest = string(digest.Raw)
	selects := func(b fsm.BindingInfo) bool { return key == nil || b.Key == *key }
	if key != nil && e.Type != "direct" {
		var r fsm.Result
		if selects, r = routeOf(m, &fsm.Publish{Vhost: vhost.Number, Exchange: name, RoutingKey: *key}); r.Code != fsm.OK {
			return nil, r
		}
	}
	var unordered []Partition
	lowest := int64(0)
	for b := range bindings.Range(0, bindings.Len()) {
		if b.Kind != fsm.ToQueue || !selects(b) {
			continue
		}
		q, found := m.Queue(vhost.Number, b.Destination)
		switch order, ordered := partitionOrder(b.Arguments); {
		case !found || !q.Stream():
		case ordered:
			super.Partitions, lowest = append(super.Partitions, Partition{q.Name, q.Number, order}), min(lowest, order)
		default:
			unordered = append(unordered, Partition{q.Name, q.Number, -1})
		}
	}
	for i := range super.Partitions {
		super.Partitions[i].Order -= lowest
	}
	slices.SortStableFunc(super.Partitions, func(a, b Partition) int { return cmp.Compare(a.Order, b.Order) })
	// A stream that is bound to receive copies would change the partition of every key.
	if key != nil || len(super.Partitions) == 0 {
		super.Partitions = append(unordered, super.Partitions...)
	}
	return super, fsm.Result{}
}

// routeOf returns a function that selects one binding of each queue that a publish would reach.
func routeOf(m *fsm.Machine, p *fsm.Publish) (selects func(fsm.BindingInfo) bool, r fsm.Result) {
	trace, r := m.TraceUnique(p, 0)
	if r.Code == fsm.OK && (trace.Incomplete || len(trace.Queues) < trace.Enqueued) {
		r = fsm.Result{Code: fsm.PreconditionFailed, Message: "PRECONDITION_FAILED - the key reaches too many queues to list"}
	}
	reached := map[string]bool{}
	for _, q := range trace.Queues {
		reached[q.Name] = true
	}
	return func(b fsm.BindingInfo) bool {
		defer delete(reached, b.Destination)
		return reached[b.Destination]
	}, r
}

// partitionOrder reads the order in a binding's arguments. Tools also write it as text, or with a fraction.
func partitionOrder(arguments amqp091.Table) (order int64, ok bool) {
	v, _ := arguments.Lookup(partitionOrderArgument)
	f, ok := v.Float()
	if n, isInt := v.Int(); isInt {
		f, ok = float64(n), true
	} else if text, isText := textOf(v); isText {
		var err error
		f, err = strconv.ParseFloat(strings.TrimSpace(string(text)), 64)
		ok = err == nil
	}
	return int64(f), ok && math.Abs(f) <= 1<<53
}

// PartitionIndex returns the place of a stream among the partitions of a super stream, or 0 if it has none.
func PartitionIndex(m *fsm.Machine, vhost fsm.VhostInfo, superStream string, stream uint64) uint32 {
	if superStream == "" {
		return 0
	}
	super, r := ReadSuperStream(m, vhost, superStream, nil)
	if r.Code != fsm.OK {
		return 0
	}
	return uint32(max(slices.IndexFunc(super.Partitions, func(p Partition) bool { return p.Number == stream }), 0))
}

// Creation describes a super stream to create. All its parts are durable.
type Creation struct {
	Name          string
	Streams, Keys []string // of the partitions, in order
	Arguments     []byte   // of each stream
}

// Digest identifies the partitions and their keys.
func (c *Creation) Digest() string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%q %q", c.Streams, c.Keys)
	return hex.EncodeToString(h.Sum(nil))
}

// ExchangeArguments returns the arguments of the super stream's exchange.
func (c *Creation) ExchangeArguments() []byte {
	b, _ := amqp091.AppendField(nil, superStreamArgument, true) // neither a bool nor a string can fail
	b, _ = amqp091.AppendField(b, digestArgument, c.Digest())
	return b
}

// BindingArguments returns the arguments of a partition's binding.
func BindingArguments(partition int) []byte {
	order, _ := amqp091.AppendField(nil, partitionOrderArgument, int64(partition)) // a number cannot fail
	return order
}

// Declarations returns the commands that create the parts of c.
func (c *Creation) Declarations(vhost uint64) []fsm.Command {
	list := []fsm.Command{fsm.PutExchange{Vhost: vhost, Name: c.Name, Type: "direct", Durable: true, Arguments: c.ExchangeArguments()}}
	for i := range min(len(c.Streams), len(c.Keys)) {
		list = append(list, fsm.PutQueue{Vhost: vhost, Name: c.Streams[i], Durable: true, Arguments: c.Arguments},
			fsm.PutBinding{Vhost: vhost, Source: c.Name, Kind: fsm.ToQueue, Destination: c.Streams[i], Key: c.Keys[i],
				Arguments: BindingArguments(i)})
	}
	return list
}
