package amqp

import (
	"context"
	"errors"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// txSelect handles tx.select.
func (c *channel) txSelect() error {
	if c.confirming {
		c.Fail(amqp091.Errorf(amqp091.PreconditionFailed, amqp091.TxSelectID, "cannot switch from confirm to tx mode"))
		return nil
	}
	c.confirmed.Store(true)
	c.EnableTransactions()
	return c.DoQuick(0, func() error { c.send(&amqp091.TxSelectOk{}); return nil })
}

// inTransaction queues a commit or rollback. It closes a channel that is not transactional.
func (c *channel) inTransaction(id amqp091.MethodID, request func(*frontend.Transaction) error) {
	if t := c.Transaction(); t != nil {
		c.Do(0, func() error { return request(t) })
	} else {
		c.Fail(amqp091.Errorf(amqp091.PreconditionFailed, id, "channel is not transactional"))
	}
}

func (c *channel) commit(t *frontend.Transaction) error {
	err := t.Commit()
	if err == nil || errors.Is(err, context.Canceled) { // Canceled means that the client has left
		return c.replyIfOK(err, false, &amqp091.TxCommitOk{})
	}
	if e := broker.AsError(err); e.Code < broker.NotLeader && e.Code != fsm.AccessRefused || e.Code == fsm.QueueFull {
		return amqp091.Errorf(amqp091.PreconditionFailed, amqp091.TxCommitID,
			"partial tx completion: nothing was published: %s", strings.TrimPrefix(e.Message, "PRECONDITION_FAILED - "))
	}
	return exceptionOf(err, amqp091.TxCommitID)
}

func (c *channel) rollback(t *frontend.Transaction) error {
	t.Rollback()
	c.send(&amqp091.TxRollbackOk{})
	return nil
}
