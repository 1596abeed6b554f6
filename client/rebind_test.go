package client_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// After a restart, a subscriber may reconnect before the program that declares its exchange.
func TestBindingIsRestoredOnceItsExchangeReturns(t *testing.T) {
	losses := make(chan client.Loss, 8)
	simulate(t, func(s *simulated) {
		declare := func(ch *client.Channel) error {
			return ch.DeclareExchange(s.ctx, client.Exchange{Name: "news", Kind: "direct", Transient: true})
		}
		s.briefly(declare)
		s.check(s.ch.Bind(s.ctx, "news", "q", "kept", nil))
		s.check(s.ch.Bind(s.ctx, "news", "q", "removed", nil))
		s.restartNodes()
		s.expectReady("q") // waits for the reconnection
		s.advance()
		if len(losses) != 1 {
			s.Errorf("got %d reports of a loss, want 1", len(losses))
		} else if loss := <-losses; len(loss.Failures) != 2 || !errors.Is(loss.Failures[0], client.ErrNotFound) {
			s.Errorf("got %+v, want two bindings without their exchange", loss)
		}
		s.check(s.ch.Unbind(s.ctx, "news", "q", "removed", nil))
		time.Sleep(20 * time.Second)
		s.briefly(declare)
		time.Sleep(3 * time.Second)
		for _, key := range []string{"kept", "removed"} {
			_, err := s.ch.Publish(s.ctx, "news", key, client.Message{Body: []byte(key)})
			s.check(err)
		}
		s.expectReady("q", "kept")
	}, client.WithLossHandler(func(loss client.Loss) { losses <- loss }))
}

// The broker may delete a queue, and with it an auto-delete exchange, while the client is restoring both.
func TestAutoDeleteExchangeIsRestoredWithItsQueue(t *testing.T) {
	simulate(t, func(s *simulated) {
		network, conn, ch := s.dialThroughCutter("cut")
		defer conn.Close(s.ctx)
		s.check(errors.Join(s.declareBoth(ch, client.Queue{Name: "news", AutoDelete: true})))
		s.check(ch.Bind(s.ctx, "news", "news", "", nil))
		network.beforeNext(native.TypeQueueDeclare, func() {
			time.Sleep(100 * time.Millisecond)
			synctest.Wait() // the broker has handled the earlier requests
			if _, err := s.ch.DeleteQueue(s.ctx, "news", false, false); err != nil {
				s.Error(err)
			}
		})
		network.set(native.TypeHeartbeat)
		<-network.cut
		s.advance() // the leader ends the old session, and then accepts the first reconnection
		network.set(0)
		s.advance()
		_, err := ch.Publish(s.ctx, "news", "", client.Message{Body: []byte("m")})
		s.check(err)
		s.expectReady("news", "m")
	})
}
