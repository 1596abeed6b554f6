package client

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/protocol/native"
)

// If the network connection is lost while body parts are sent, the publish or transaction restarts
// from its first part. The transaction is safe to resend, since its final frame was never sent.
func TestLargeBodiesAreResentAfterReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setup(t, 0)
		lose := func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.dropRequest = native.TypeBodyPart
		}
		m := Message{Body: make([]byte, 3*maxInFlightBytes)}
		lose()
		if r, err := ch.Publish(ctx, "", "q", m); err != nil || r.Routed != 1 {
			t.Fatal(r, err)
		}
		if d, err := ch.Get(ctx, "q", true); err != nil || d == nil || len(d.Body) != len(m.Body) {
			t.Fatal("did not get the complete message:", err)
		}
		lose()
		tx := ch.Tx()
		tx.Publish("", "q", m)
		if _, err := tx.Commit(ctx); err != nil || f.txs != 1 {
			t.Fatal(f.txs, err)
		}
	})
}

// While publishing is blocked, a publishing transaction and the close of its channel must wait,
// while other channels continue.
func TestCloseDoesNotOvertakeBlockedTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, c, ch := setup(t, 0)
		other, err := c.Channel(ctx)
		if err != nil {
			t.Fatal(err)
		}
		f.setBlocked(true)
		synctest.Wait()
		committed, closed := make(chan error, 1), make(chan error, 1)
		go func() {
			tx := ch.Tx()
			tx.Publish("", "q", Message{})
			_, err := tx.Commit(ctx)
			committed <- err
		}()
		synctest.Wait()
		go func() { closed <- ch.Close(ctx) }()
		synctest.Wait()
		if _, err := other.Get(ctx, "q", true); err != nil || f.txs != 0 || len(closed) != 0 {
			t.Fatal(f.txs, len(closed), err)
		}
		f.setBlocked(false)
		if err := <-committed; err != nil {
			t.Error(err)
		}
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}
