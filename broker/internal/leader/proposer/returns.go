package proposer

import (
	"math/bits"
	"time"
)

// returns predicts the commands that clients will send in response to the results of the last entry.
// If the next entry did not wait for them, clients that await each answer would form two groups that
// take turns, and each answer would take two commits.
//
// Any client's command counts as a response, because a request may lead to a reply on another
// connection. Guarded by the proposer's mu.
type returns struct {
	queues   []*Queue  // those with awaited commands in the last entry
	answered int       // the number of those commands
	expected int       // those of them whose queue is prompt
	arrived  int       // awaited commands that were submitted since, before the deadline
	deadline time.Time // from which a command is no response
}

// promptness is the part of returns that belongs to one queue.
type promptness struct {
	listed  bool  // the queue is in returns.queues
	missing int   // its commands in the last entry, less its own responses
	history uint8 // a bit for each of its last entries, set if the responses came as expected
}

// isPrompt tolerates one miss in eight. Independent arrivals rarely achieve that by chance.
func (p *promptness) isPrompt() bool { return bits.OnesCount8(p.history) >= 7 }

// begin judges the responses to the previous entry, and expects those to pr, which was applied at now.
//
// Clients that wait send exactly as many commands as were answered. While entries follow each other
// without a gap, a queue must respond within one commit to become prompt. It may then take up to two.
func (r *returns) begin(pr *proposal, now time.Time) {
	for _, q := range r.queues {
		history := q.responses.history << 1
		if q.responses.missing == 0 || r.arrived == r.answered {
			history |= 1
		}
		q.responses = promptness{history: history}
	}
	clear(r.queues)
	*r = returns{queues: r.queues[:0], deadline: now.Add(min(2*now.Sub(pr.proposed), maxLinger))}
	for i := range pr.waiters {
		if !pr.waiters[i].awaited {
			continue
		}
		q := pr.waiters[i].queue
		if !q.responses.listed {
			q.responses.listed, r.queues = true, append(r.queues, q)
		}
		q.responses.missing++
		r.answered++
		if q.responses.isPrompt() {
			r.expected++
		}
	}
}

// count records an awaited command.
func (r *returns) count(q *Queue, now time.Time) {
	if !now.Before(r.deadline) {
		return
	}
	r.arrived++
	if q.responses.listed {
		q.responses.missing--
	}
}
