package amqp_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestConfirmAndTxModesAreExclusive(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Confirm()
		ch.Refused(&amqp091.TxSelect{}, amqp091.PreconditionFailed, "cannot switch from confirm to tx mode")
		ch.Call(&amqp091.TxSelect{})
		ch.Refused(&amqp091.ConfirmSelect{}, amqp091.PreconditionFailed, "cannot switch from tx to confirm mode")
	})
}

func TestCommitAndRollbackRequireTxSelect(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Refused(&amqp091.TxCommit{}, amqp091.PreconditionFailed, "channel is not transactional")
		ch.Refused(&amqp091.TxRollback{}, amqp091.PreconditionFailed, "channel is not transactional")
	})
}

func TestPublishesAreInvisibleBeforeCommit(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		watcher := c.Channel(2)
		a, b := ch.Queue(name(t, "a")), ch.Queue(name(t, "b"))
		ch.Call(&amqp091.TxSelect{})
		ch.Call(&amqp091.TxSelect{})
		ch.Put("", a, "1")
		ch.Put("", b, "2")
		ch.Quiet()
		if watcher.Look(a).MessageCount != 0 || watcher.Look(b).MessageCount != 0 {
			t.Fatal("messages are visible before the commit")
		}
		ch.Call(&amqp091.TxCommit{})
		if watcher.Look(a).MessageCount != 1 || watcher.Look(b).MessageCount != 1 {
			t.Fatal("messages are not visible after commit-ok")
		}
		ch.Call(&amqp091.TxCommit{}) // an empty transaction
		ch.Put("", a, "3")
		ch.Call(&amqp091.TxCommit{})
		if n := watcher.Look(a).MessageCount; n != 2 {
			t.Fatalf("got %d messages after the next commit, want 2", n)
		}
	})
}

func TestRollbackUndoesPublishesAndAcks(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		watcher := c.Channel(2)
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "a", "b", "c")
		ch.Call(&amqp091.TxSelect{})
		a, b, d := ch.MustGet(q), ch.MustGet(q), ch.MustGet(q)
		ch.Ack(a.Tag, false)
		ch.Nack(b.Tag, false, true)
		ch.Send(&amqp091.BasicReject{DeliveryTag: d.Tag})
		ch.Put("", q, "dropped")
		ch.Call(&amqp091.TxRollback{})
		if n := watcher.Look(q).MessageCount; n != 0 {
			t.Fatalf("got %d messages after the rollback, want 0", n)
		}
		ch.Ack(a.Tag, false)
		ch.Ack(b.Tag, false)
		ch.Nack(d.Tag, false, true)
		ch.Call(&amqp091.TxCommit{})
		if got := watcher.Drain(q); len(got) != 1 || got[0] != "c" {
			t.Fatalf("got %v after the commit, want [c]", got)
		}
		ch.Leave()
		if n := watcher.Look(q).MessageCount; n != 0 {
			t.Fatalf("%d acknowledged messages were requeued", n)
		}
	})
}

func TestDoubleAckInTransactionClosesChannel(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "a")
		ch.Call(&amqp091.TxSelect{})
		d := ch.MustGet(q)
		ch.Ack(d.Tag, false)
		ch.Refused(&amqp091.BasicAck{DeliveryTag: d.Tag}, amqp091.PreconditionFailed, "unknown delivery tag 1")
		ch.ExpectDepth(q, 1)
	})
}

func TestReturnPrecedesCommitOk(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		none := name(t, "none")
		ch.Call(&amqp091.TxSelect{})
		ch.PutMandatory("", none, "m")
		ch.Quiet()
		ch.Send(&amqp091.TxCommit{})
		if e := ch.Expect(amqp091.BasicReturnID); string(e.Body) != "m" {
			t.Fatalf("got returned body %q, want m", e.Body)
		}
		ch.Expect(amqp091.TxCommitOkID)
		ch.PutMandatory("", none, "m")
		ch.Call(&amqp091.TxRollback{})
		ch.Call(&amqp091.TxCommit{})
	})
}

func TestInvalidPublishAbortsTransaction(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q, none := ch.Queue(name(t, "q")), name(t, "none")
		ch.Call(&amqp091.TxSelect{})
		ch.Put("", q, "dropped")
		ch.Put(none, "k", "m")
		ch.ExpectClose(amqp091.NotFound, amqp091.BasicPublishID, "no exchange '"+none+"' in vhost '/'")
		ch.Reopen()
		ch.ExpectDepth(q, 0)
	})
}

func TestCloseRollsBackTransaction(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "a")
		ch.Call(&amqp091.TxSelect{})
		d := ch.MustGet(q)
		ch.Ack(d.Tag, false)
		ch.Put("", q, "dropped")
		ch.Leave()
		ch.Reopen()
		if got := ch.Drain(q); len(got) != 1 || got[0] != "a" {
			t.Fatalf("got %v, want [a]", got)
		}
		// Losing the connection also rolls the transaction back.
		c.Fill(q, "b")
		ch.Call(&amqp091.TxSelect{})
		ch.Ack(ch.MustGet(q).Tag, false)
		c.Cut()
		dial(t).Channel(1).ExpectDepth(q, 1)
	})
}
