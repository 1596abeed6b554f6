package frontend

import (
	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/fsm"
)

// minPublishBytes is the memory that even an empty message takes in a transaction.
const minPublishBytes = 512

// Transaction buffers a channel's publishes and settlements since its last commit or rollback. Only
// the channel's requests use it, so it needs no lock.
type Transaction struct {
	channel    *Channel
	refused    func(error) // may be nil
	operations []broker.Operation
	returns    map[int]ReturnFunc      // by index in operations
	owners     map[int]*holder.Channel // of the settlements from AddSettlement, by index in operations
	publishes  int                     // number of publishes in operations
	inline     uint64                  // their size, without the bodies that were uploaded
	bytes      int64                   // its part of Channel.txBytes
}

// EnableTransactions makes the channel's later publishes and settlements wait for a commit.
func (c *Channel) EnableTransactions() {
	if c.tx == nil {
		c.tx = &Transaction{channel: c}
		c.backend.SetMode(broker.Mode{Transactional: true})
	}
}

// Transaction returns the channel's transaction, or nil before EnableTransactions.
func (c *Channel) Transaction() *Transaction { return c.tx }

// publish adds a message to the transaction.
func (t *Transaction) publish(p broker.Publication, sendBack ReturnFunc, returnBytes int) error {
	c, s := t.channel, t.channel.session
	bytes := int64(len(p.Body) + len(p.Properties) + len(p.Exchange) + len(p.RoutingKey))
	t.inline += uint64(bytes)
	if err := s.limits.CheckTransactionSize(t.inline); err != nil {
		return markOverBudget(err)
	}
	bytes = max(bytes+int64(returnBytes), minPublishBytes)
	t.bytes += bytes
	c.txBytes.Add(bytes)
	s.backend.Unfinished(bytes)
	if s.txBytes.Add(bytes) > fsm.MaxTransactionBytes || len(t.operations) >= fsm.MaxTransactionOperations {
		return errTransactionTooLarge
	}
	if sendBack != nil {
		if t.returns == nil {
			t.returns = map[int]ReturnFunc{}
		}
		t.returns[len(t.operations)] = sendBack
	}
	t.operations = append(t.operations, broker.Operation{Publication: p})
	t.publishes++
	c.backend.SetUncommitted(t.publishes)
	return nil
}

// settle adds an ack, nack or reject to the transaction. The delivery tags become invalid
// immediately, so they cannot be settled twice.
func (t *Transaction) settle(kind fsm.SettleKind, tag uint64, multiple bool) error {
	if len(t.operations) >= fsm.MaxTransactionOperations {
		return errTransactionTooLarge
	}
	o, ok, err := t.channel.backend.take(tag, multiple)
	if !ok { // an unknown tag, or tag 0 with multiple set but no unacknowledged deliveries
		return err
	}
	o.Settle, o.Kind = true, kind
	t.operations = append(t.operations, o)
	return nil
}

var errTransactionTooLarge = errorf(fsm.PreconditionFailed, "transaction too large: the limits are %d operations per "+
	"transaction and %d uncommitted bytes per connection", fsm.MaxTransactionOperations, fsm.MaxTransactionBytes)

// Commit applies the transaction as one log entry. If a publish is refused, nothing takes effect.
func (t *Transaction) Commit() error {
	defer t.reset()
	if len(t.operations) == 0 {
		return nil
	}
	c := t.channel
	r, err := t.propose()
	if err != nil {
		if t.publishes > 0 {
			c.session.ReportDiscard(fsm.MessageRefused, "a commit failed, so its messages may not appear")
		}
		for i := range t.operations {
			c.abandonUpload(t.operations[i].Upload)
		}
		return err
	}
	for i := range t.operations {
		o := &t.operations[i]
		if o.Upload != 0 {
			c.uploads.remove(o.Upload)
		}
		if o.Settle || r.Parts[i].Routed > 0 {
			continue
		}
		if sendBack := t.returns[i]; sendBack != nil {
			c.backend.CountUnroutable(true)
			sendBack(fsm.StripBCC(o.Properties), o.Upload != 0)
		} else if r.Parts[i].Code == fsm.OK {
			c.backend.CountUnroutable(false)
		}
	}
	return nil
}

func (t *Transaction) propose() (fsm.Result, error) {
	c := t.channel
	if t.owners != nil {
		return holder.CommitAcross(c.publishing, c.held(), t.operations, t.owners)
	}
	return c.backend.Commit(c.publishing, t.operations)
}

// Rollback discards the buffered publishes. Deliveries that were acked, nacked or rejected in the
// transaction become unacknowledged again, except for those from AddSettlement.
func (t *Transaction) Rollback() {
	for i, o := range t.operations {
		if !o.Settle {
			t.channel.session.ReportDiscard(fsm.MessageDropped, "its transaction was rolled back", o.Exchange, o.RoutingKey)
		} else if t.owners[i] == nil {
			t.channel.backend.putBack(o)
		}
		t.channel.abandonUpload(o.Upload)
	}
	t.reset()
}

func (t *Transaction) reset() {
	t.channel.backend.SetUncommitted(0)
	t.channel.releaseTransactionBytes(t.bytes)
	t.operations, t.returns, t.owners, t.publishes, t.inline, t.bytes = nil, nil, nil, 0, 0, 0
}

// releaseTransactionBytes subtracts bytes of the channel's transactions from the memory charged to
// the session.
func (c *Channel) releaseTransactionBytes(bytes int64) {
	if bytes > 0 {
		c.txBytes.Add(-bytes)
		c.session.txBytes.Add(-bytes)
		c.session.backend.Unfinished(-bytes)
	}
}
