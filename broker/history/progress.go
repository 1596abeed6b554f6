package history

import "time"

// maxStarvedSeconds is the number of seconds with confirms after which a queue with Rules.Awaited must
// have delivered. It leaves a consumer time to find a new leader.
const maxStarvedSeconds = 8

// starvation counts the seconds in which a queue has confirmed messages since its last delivery.
// Seconds without a confirm do not count, so an outage or a paused machine is no violation.
type starvation struct {
	seconds int
	counted time.Time
}

// checkProgress records the first confirm of a message. The caller holds mu.
func (h *History) checkProgress(m *message) {
	for _, queue := range m.queues {
		s := h.starved[queue]
		if !h.rules[queue].Awaited || m.inQueue(queue).deliveries > 0 || time.Since(s.counted) < time.Second {
			continue
		}
		h.starved[queue] = starvation{s.seconds + 1, time.Now()}
		if s.seconds == maxStarvedSeconds {
			h.violation("queue %s delivered nothing to its waiting consumer during %d s of confirms", queue, s.seconds)
		}
	}
}
