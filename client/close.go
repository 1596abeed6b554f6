package client

import (
	"context"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// closeTimeout limits how long Connection.Close waits for the broker to close its channels.
const closeTimeout = time.Second

// dropUnseen discards the buffered deliveries of a closed channel's cancelled consumers, so that they
// do not count as seen. Consumer.end has done so for the others.
func (ch *Channel) dropUnseen() {
	consumers := map[*Consumer]bool{}
	ch.conn.mu.Lock()
	for e := range ch.held.all {
		if e.consumer != nil {
			consumers[e.consumer] = true
		}
	}
	ch.conn.mu.Unlock()
	for s := range consumers {
		s.end(ErrClosed)
		s.dropAll()
	}
}

// closeFrame returns the request that closes the channel. The caller holds the connection's mu.
func (ch *Channel) closeFrame(rid uint64) native.Frame {
	var tags []uint64
	for e := range ch.held.all {
		if e.consumer == nil || e.tag <= e.consumer.pushed.Load() { // otherwise it has just arrived
			tags = append(tags, e.tag)
		}
	}
	seen := rangesOf(tags)
	if n := len(seen); n > native.MaxRanges {
		seen[native.MaxRanges-1].To, seen = seen[n-1].To, seen[:native.MaxRanges]
	}
	return &native.SeenChannelClose{ChannelClose: native.ChannelClose{Head: ch.head(rid)}, Listed: true, Seen: seen}
}

// closeChannels ends the consumers, and closes the channels that may have deliveries. If only the
// network connection closed, the broker would count every unacknowledged delivery as failed. It does
// not wait for a new network connection.
func (c *Connection) closeChannels(consumers []*Consumer) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	c.mu.Lock()
	current := c.link
	c.mu.Unlock()
	if current != nil { // the leader may be adopting the deliveries of a report
		c.awaitLive(ctx, current.dead)
	}
	var channels []*Channel
	c.mu.Lock()
	l := c.liveLink()
	for _, ch := range c.channels {
		// This includes a channel whose Close is unanswered: its request may not have been written.
		if l != nil && l.hello.Resumes && ch.receives {
			ch.closed, channels = true, append(channels, ch)
		}
	}
	c.mu.Unlock()
	if len(channels) == 0 {
		return
	}
	for _, s := range consumers {
		s.end(ErrClosed)
	}
	var calls []*call
	for _, ch := range channels {
		ch.dropUnseen()
		c.mu.Lock()
		k := &call{rid: c.nextRID(), restoring: true, sentEpoch: l.epoch, done: make(chan struct{})}
		c.calls[k.rid], calls = k, append(calls, k)
		l.out = native.Append(l.out, ch.closeFrame(k.rid))
		c.mu.Unlock()
	}
	l.signal()
	for _, k := range calls {
		select {
		case <-k.done:
		case <-l.dead:
			return
		case <-ctx.Done():
			return
		}
	}
}
