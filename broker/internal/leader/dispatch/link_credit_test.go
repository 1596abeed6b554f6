package dispatch

import (
	"context"
	"sync"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func (f *fixture) joinWithLink() (*Consumer, *testSink) {
	c := &Consumer{Link: new(LinkCredit)}
	sink, err := f.join(NewWindow(new(sync.Mutex)), c)
	f.check(err)
	f.want(sink)
	return c, sink
}

func TestClaimsFollowLinkCredit(t *testing.T) {
	withAdoption(t, amqp091.Map{"x-max-length": int32(2)}, func(a *adoption) {
		c, sink := a.joinWithLink()
		c.SetLimit(1 << 63)
		c.SetLimit(1)
		a.publish(6, nil)
		a.want(sink, 1)
		a.settle(fsm.Acknowledge, c, 1)
		a.wantClaims()
		if c.Block() != NoLinkCredit {
			a.t.Errorf("got block %d, want NoLinkCredit", c.Block())
		}
		c.SetLimit(100)
		done := make(chan struct{})
		c.Drain(a.t.Context(), func() { close(done) })
		<-done
		a.publish(6, nil)
		a.want(sink, 1, 5, 6)
		a.wantClaims(fsm.Run{From: 5, To: 6})
	})
}

func TestZeroTTLNeedsLinkCreditOnArrival(t *testing.T) {
	withAdoption(t, amqp091.Map{"x-message-ttl": int32(0)}, func(a *adoption) {
		c, sink := a.joinWithLink()
		a.publish(1, nil)
		a.want(sink)
		c.SetLimit(1)
		a.publish(2, nil)
		a.want(sink, 2)
	})
}

func TestDrainWaitsForAThawUnlessCancelled(t *testing.T) {
	withAdoption(t, nil, func(a *adoption) {
		c, sink := a.joinWithLink()
		other, otherSink := a.joinWithLink()
		a.d.Freeze()
		a.publish(2, nil)
		c.SetLimit(9)
		other.SetLimit(9)
		c.Drain(a.t.Context(), func() {})
		ctx, cancel := context.WithCancel(a.t.Context())
		other.Drain(ctx, func() { a.t.Error("a cancelled drain has finished") })
		a.want(sink)
		cancel()
		a.d.Thaw()
		a.want(sink, 1)
		a.publish(2, nil)
		a.want(otherSink, 2, 3, 4)
	})
}

func TestDrainFinishesAtALimit(t *testing.T) {
	for name, definition := range map[string]amqp091.Map{
		"rate": {"delivery-rate": "1/h"}, "unacknowledged": {"max-unacked": int32(1)},
		"per key": {"fair-key": "k", "max-unacked-per-key": int32(1)},
	} {
		t.Run(name, func(t *testing.T) {
			withAdoption(t, nil, func(a *adoption) {
				for level := range uint16(fsm.LevelWorkQueues) {
					a.call(fsm.RaiseFeatureLevel{Level: level + 1})
				}
				a.call(fsm.PutPolicy{Vhost: 1, Name: "p", ApplyTo: "queues", Definition: amqptest.Table(a.t, definition)})
				a.d.UpdateRules()
				c, sink := a.joinWithLink()
				a.publish(3, nil)
				c.SetLimit(9)
				drained := false
				c.Drain(a.t.Context(), func() { drained = true })
				a.want(sink, 1)
				if !drained {
					a.t.Error("the drain has not finished")
				}
				if credit, _ := a.d.Demand(10); credit != 0 {
					a.t.Errorf("got a demand of %d, want 0", credit)
				}
			})
		})
	}
}
