package stomp

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/broker/internal/leader/minheap"
	"github.com/warrenmq/warren/fsm"
)

// settle handles ACK and NACK.
func (n *connection) settle(f *frame.Frame) error {
	o, kind := options{Frame: f}, fsm.Acknowledge
	if f.Command == "NACK" {
		kind = fsm.Reject
		if o.boolean("requeue", true) {
			kind = fsm.Return
		}
	}
	last, tagErr := n.deliveryTag(f)
	t, err := n.findTransaction(f)
	if err = cmp.Or(tagErr, err, o.err); err != nil {
		return err
	}
	n.mu.Lock()
	covered := n.cumulative.take(last)
	n.mu.Unlock()
	receipt := receiptOf(f)
	unknown := func(err error) error {
		return attribute(fatal("precondition_failed", "%v: the message is "+
			"already acknowledged, its acknowledgement has timed out, or its subscription has ack:auto", err), receipt)
	}
	if t != nil {
		t.settled = append(t.settled, covered)
	}
	for _, tag := range covered.tags {
		if t == nil {
			err = n.channel.Settle(kind, tag, false, unknown)
		} else if err = n.channel.Take(tag); err != nil {
			err = unknown(err)
		} else {
			err = t.AddSettlement(n.channel, kind, tag)
		}
		if err != nil {
			return err
		}
	}
	n.confirm(f)
	return nil
}

// deliveryTag returns the delivery that an ACK or NACK names. The session in its ID keeps a client that
// has reconnected from settling another message with the same tag.
func (n *connection) deliveryTag(f *frame.Frame) (uint64, error) {
	name := "message-id"
	if n.hasAckIDs {
		name = "id"
	}
	id, found := f.Lookup(name)
	if !found {
		return 0, refuse("Missing header", "In %s, %s needs the header %q.", n.Protocol.Name(), f.Command, name)
	}
	digits := strings.LastIndexByte(id, '@') + 1
	tag, err := strconv.ParseUint(id[digits:], 10, 64)
	if err != nil || !strings.HasSuffix(id[:digits], n.idInfix) {
		return 0, invalidHeader(name, id, "the ID of a message from this connection; those of a closed one are delivered again")
	}
	return tag, nil
}

// Expired implements frontend.ExpiryWatcher.
func (n *connection) Expired(tag uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.cumulative, tag)
}

// cumulativeDeliveries holds, by tag, the subscription of each unsettled delivery with ack:client.
type cumulativeDeliveries map[uint64]*subscription

var byTag = minheap.Order[uint64]{Less: cmp.Less[uint64]}

// settlement is the deliveries that one frame covers.
type settlement struct {
	subscription *subscription // nil unless it has ack:client
	tags         []uint64
}

func (c cumulativeDeliveries) add(s *subscription, tag uint64) {
	c[tag] = s
	byTag.Push(&s.unsettled, tag)
}

// take removes a delivery and, with ack:client, the earlier ones of its subscription.
func (c cumulativeDeliveries) take(last uint64) settlement {
	s := c[last]
	if s == nil {
		return settlement{tags: []uint64{last}}
	}
	var tags []uint64
	for len(s.unsettled) > 0 && s.unsettled[0] <= last {
		if tag := byTag.Pop(&s.unsettled); c[tag] != nil {
			delete(c, tag)
			tags = append(tags, tag)
		}
	}
	return settlement{s, tags}
}

// restore undoes take.
func (c cumulativeDeliveries) restore(taken settlement) {
	if taken.subscription != nil {
		for _, tag := range taken.tags {
			c.add(taken.subscription, tag)
		}
	}
}
