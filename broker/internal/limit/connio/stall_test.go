package connio

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestQoS0Watch(t *testing.T) {
	for name, c := range map[string]struct {
		qos0                        bool
		credit, sent, pending, want int64
	}{
		"stalled":          {qos0: true, pending: 2 * mib, want: 2 * mib},
		"slow":             {qos0: true, sent: 1, pending: 2 * mib},
		"past the message": {qos0: true, pending: 100},
		"written":          {qos0: true, credit: 2 * mib, pending: 2 * mib},
		"earlier credit":   {qos0: true, credit: mib, pending: 2 * mib, want: 2 * mib},
		"stalled at QoS 1": {pending: 2 * mib},
	} {
		synctest.Test(t, func(t *testing.T) {
			var w QoS0Watch
			w.Delivered(3*mib, true)
			w.Delivered(2*mib, c.qos0)
			w.Delivered(100, false)
			var spent RemoteBuffer
			spent.Add(2 * mib)
			w.Credited(&spent, c.credit)
			for second, want := range []int64{0, 0, c.want} {
				if got := w.Report(c.sent, c.pending); got != want {
					t.Errorf("%s, after %d s: got %d, want %d", name, second, got, want)
				}
				<-time.After(time.Second)
			}
		})
	}
}

func TestQoS0DelaysOtherTraffic(t *testing.T) {
	for name, c := range map[string]struct {
		waiter Owner
		want   bool
	}{
		"QoS 0 of the same vhost": {Owner{Vhost: "a", MQTT: true}, false},
		"QoS 0 of another vhost":  {Owner{Vhost: "b", MQTT: true}, true},
		"another delivery":        {Owner{Vhost: "a"}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := NewPool(fixed(64*mib), nil)
			p.Acquire(64 * mib)
			p.TryAcquireFor(&c.waiter, 1, 32*mib)
			if got := p.DelaysOtherTraffic("a", 16*mib); got != c.want {
				t.Errorf("%s: got %t", name, got)
			}
			if p.DelaysOtherTraffic("a", 2*mib) {
				t.Errorf("%s is delayed by another size class", name)
			}
			<-time.After(2 * ticketLifetime)
			if p.DelaysOtherTraffic("a", 16*mib) {
				t.Errorf("%s is delayed after it has stopped asking", name)
			}
		})
	}
}
