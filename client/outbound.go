package client

import (
	"encoding/binary"

	"github.com/warrenmq/warren/protocol/native"
)

// maxInFlightBytes limits the bytes of publishes and transactions that are sent but unanswered.
// During an alarm the broker buffers 4 MiB per channel and then stops reading, so more data in
// flight would keep it from seeing acknowledgements.
const maxInFlightBytes = 3 << 20

// outbound holds the encoded frames of a publish or a transaction: any body parts, followed by the
// final frame that refers to them.
type outbound struct {
	frame []byte // all frames, concatenated
	last  int    // offset of the final frame
	next  int    // offset of the first frame not yet sent on the current network connection
}

// push queues as many of p's frames as maxInFlightBytes allows. It returns false if the rest must
// wait for responses.
func (w *window) push(l *link, p *outbound) bool {
	for p.next < len(p.frame) {
		end, bytes := len(p.frame), len(p.frame)-p.last
		// Count each body part at full size, because its response does not report the length.
		if p.next < p.last {
			end, bytes = p.next+native.HeaderBytes+int(binary.BigEndian.Uint32(p.frame[p.next+4:])), native.PartBytes
		}
		if w.paused = w.paused || w.inFlightBytes > 0 && w.inFlightBytes+bytes > maxInFlightBytes; w.paused {
			return false
		}
		l.out = append(l.out, p.frame[p.next:end]...)
		w.inFlightBytes += bytes
		p.next = end
	}
	return true
}

// skipParts stops sending the body of a publish after the broker has refused its part with the
// given request ID. The publish itself is still sent, and fails with the broker's reason.
func (w *window) skipParts(l *link, rid uint64) {
	at := l.nextSeq - w.first // only this publish can be partly sent
	if at >= uint64(len(w.ring)) {
		return
	}
	if f := w.ring[at]; f != nil && f.upload < rid && rid <= f.lastPart {
		f.next = max(f.next, f.last)
	}
}

// creditBytes subtracts bytes from the amount in flight, after the broker has answered a publish,
// transaction or body part. Paused sending resumes once at most half of maxInFlightBytes is in
// flight. The caller holds mu.
func (c *Connection) creditBytes(bytes int) {
	w := &c.pub
	w.inFlightBytes -= bytes
	if !w.paused || w.inFlightBytes > maxInFlightBytes/2 {
		return
	}
	w.paused = false
	if c.ready != nil && c.blocked == "" {
		c.sendWaiting(c.ready)
	}
}
