package client

import (
	"cmp"
	"math"
	"slices"

	"github.com/warrenmq/warren/protocol/native"
)

// Blocked returns the reason why a memory or disk alarm blocks publishing, or "" if publishing is
// not blocked. During an alarm, [Channel.Publish], [Channel.PublishAsync] and transactions that
// publish wait, while consuming and acknowledging continue. Blocked itself does not wait.
func (c *Connection) Blocked() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.blocked
}

func (c *Connection) handleFlow(l *link, f *native.Flow) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link != l {
		return
	}
	if c.blocked = ""; f.Blocked {
		c.blocked = cmp.Or(f.Reason, "no reason given")
		c.o.log.Warn("publishing blocked by the broker", "reason", c.blocked)
	} else if c.ready == l {
		c.sendWaiting(l)
	}
	c.admitWaiters()
}

// sendWaiting sends, oldest first, the calls and publishes that have not been sent on the network
// connection l yet. The caller holds mu.
func (c *Connection) sendWaiting(l *link) {
	c.pub.transactions = nil
	for _, k := range sortedCalls(c.calls) {
		if k.sentEpoch != l.epoch {
			c.send(l, k)
		}
	}
	if c.blocked == "" {
		c.pub.send(l, math.MaxUint64)
	}
	l.signal()
}

// send sends a call after the publishes that precede it. While the broker blocks publishing, or
// maxInFlightBytes is reached, publishes and publishing transactions are withheld, because they
// would fill the broker's read buffer ahead of acknowledgements. A call then waits only for the
// withheld publishes and transactions of its own channel.
func (c *Connection) send(l *link, k *call) {
	w := &c.pub
	if c.blocked == "" {
		w.send(l, k.afterSeq)
	}
	waits := c.hasUnsentBefore(l, k)
	switch {
	case k.publishes:
		if waits || c.blocked != "" || !w.push(l, &k.outbound) {
			w.transactions = append(w.transactions, k.rid)
			return
		}
	case waits:
		return
	default:
		l.out = append(k.appendGuard(l.out), k.frame...)
	}
	k.resent, k.sentEpoch = k.sentEpoch != 0, l.epoch
}

// hasUnsentBefore reports whether an earlier publish or publishing transaction on the call's
// channel is still unsent.
func (c *Connection) hasUnsentBefore(l *link, k *call) bool {
	w, channel := &c.pub, k.channel()
	for at := l.nextSeq; at < min(k.afterSeq, w.first+uint64(len(w.ring))); at++ {
		if f := w.ring[at-w.first]; f != nil && f.channel == channel {
			return true
		}
	}
	// Drop transactions that their callers have abandoned.
	w.transactions = slices.DeleteFunc(w.transactions, func(rid uint64) bool { return c.calls[rid] == nil })
	return slices.ContainsFunc(w.transactions, func(rid uint64) bool { return c.calls[rid].channel() == channel })
}
