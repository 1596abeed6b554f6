package streamarg

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"hash/fnv"
	"slices"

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

// SuperStream describes a direct exchange and the streams that are bound to it.
type SuperStream struct {
	Marked     bool        // the exchange was declared as a super stream
	Digest     string      // of the Creation that declared the exchange; "" if none did
	Partitions []Partition // by Order
}

// Partition is a stream that is bound to the exchange of a super stream.
type Partition struct {
	Stream string
	Number uint64
	Order  int64 // -1 if the binding has none
}

// ReadSuperStream lists the partitions of a super stream or, unless key is nil, the streams that are
// bound with that key.
func ReadSuperStream(m *fsm.Machine, vhost fsm.VhostInfo, name string, key *string) (*SuperStream, fsm.Result) {
	e, found := m.Exchange(vhost.Number, name)
	bindings := m.ListBindingsFrom(vhost.Number, name)
	switch {
	case !found:
		return nil, fsm.Result{Code: fsm.NotFound,
			Message: fmt.Sprintf("NOT_FOUND - no super stream '%.255s' in vhost '%s'", name, vhost.Name)}
	case e.Type != "direct" || bindings.Len() > maxBindings:
		return nil, fsm.Result{Code: fsm.PreconditionFailed, Message: fmt.Sprintf("PRECONDITION_FAILED - exchange '%s' in "+
			"vhost '%s' is not a super stream, which is direct and has at most %d bindings", name, vhost.Name, maxBindings)}
	}
	super := new(SuperStream)
	mark, _ := amqp091.Table(e.Arguments).Lookup(superStreamArgument)
	super.Marked, _ = mark.Bool()
	digest, _ := amqp091.Table(e.Arguments).Lookup(digestArgument)
	super.Digest = string(digest.Raw)
	for b := range bindings.Range(0, bindings.Len()) {
		if b.Kind != fsm.ToQueue || key != nil && b.Key != *key {
			continue
		}
		if q, ok := m.Queue(vhost.Number, b.Destination); ok && q.Stream() {
			argument, _ := amqp091.Table(b.Arguments).Lookup(partitionOrderArgument)
			order, ok := argument.Int()
			if !ok {
				order = -1
			}
			super.Partitions = append(super.Partitions, Partition{Stream: q.Name, Number: q.Number, Order: order})
		}
	}
	slices.SortStableFunc(super.Partitions, func(a, b Partition) int { return cmp.Compare(a.Order, b.Order) })
	// A stream that is bound to receive copies would change the partition of every key.
	if first := slices.IndexFunc(super.Partitions, func(p Partition) bool { return p.Order >= 0 }); key == nil && first > 0 {
		super.Partitions = super.Partitions[first:]
	}
	return super, fsm.Result{}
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
