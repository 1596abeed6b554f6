package frontend

import (
	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/fsm"
)

// A shared transaction takes work from all channels of a session. The channel that created it buffers
// that work, and runs the commit. It needs the holder.

// NewTransaction returns a shared transaction. Work that it refuses is reported to refused, and does
// not fail the channel. The protocol must then roll back.
func (c *Channel) NewTransaction(refused func(error)) *Transaction {
	return &Transaction{channel: c, refused: refused}
}

// AddPublish is [Channel.Publish] within t. An upload must belong to the channel of t.
func (t *Transaction) AddPublish(m *Message) error {
	t.channel.tx = t
	defer func() { t.channel.tx = nil }()
	return t.channel.Publish(m)
}

// Take reserves a delivery for a shared transaction at once, so that it can no longer be settled or
// time out. Unless the transaction commits, the protocol calls PutBack.
func (c *Channel) Take(tag uint64) error {
	_, err := c.held().Take(tag, false)
	return err
}

// PutBack undoes Take. It ignores deliveries that are not taken. Any goroutine may call it.
func (c *Channel) PutBack(tags []uint64) {
	ranges := make([]broker.Range, len(tags))
	for i, tag := range tags {
		ranges[i] = broker.Range{From: tag, To: tag}
	}
	c.held().PutBack(ranges)
}

// AddSettlement adds the settlement of a delivery that owner has taken. A returned error ends the
// connection.
func (t *Transaction) AddSettlement(owner *Channel, kind fsm.SettleKind, tag uint64) error {
	return t.channel.DoQuick(0, func() error {
		if len(t.operations) >= fsm.MaxTransactionOperations {
			t.refused(errTransactionTooLarge)
			return nil
		}
		if t.owners == nil {
			t.owners = map[int]*holder.Channel{}
		}
		t.owners[len(t.operations)] = owner.held()
		t.operations = append(t.operations, broker.Operation{Settle: true, Kind: kind, Ranges: []broker.Range{{From: tag, To: tag}}})
		return nil
	})
}

// Follow makes a commit that is queued next wait for the requests that another channel has queued.
func (t *Transaction) Follow(other *Channel) {
	c := t.channel
	if other == c || !other.requests.Busy() {
		return
	}
	reached := make(chan struct{})
	other.requests.Do(0, func() { close(reached) })
	c.Do(0, func() error {
		select {
		case <-reached:
		case <-c.publishing.Done(): // which also stops the commit
		}
		return nil
	})
}

// Finish queues the request that commits or rolls back t. It calls then afterwards, also if the
// request is skipped because the channel has failed.
func (t *Transaction) Finish(request func() error, then func()) {
	t.channel.session.Flush()
	t.channel.enqueue(0, request, then)
}
