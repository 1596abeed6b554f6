package streamcheck

import (
	"fmt"
	"time"
)

// turn is a time in which a member was active for a partition. Its member owns it until the checks.
type turn struct {
	member string
	// The leader has answered a query of the active member between from and to. The turn therefore
	// follows any whose to precedes from, however late either member has learned of its own.
	from, to time.Time
	newest   string // the received message that was published last
}

func (l *ledger) beginTurn(partition int, t *turn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.partitions[partition].turns = append(l.partitions[partition].turns, t)
}

// send records when a message was first published.
func (l *ledger) send(body string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sent == nil {
		l.sent = map[string]time.Time{}
	}
	if l.sent[body].IsZero() {
		l.sent[body] = time.Now()
	}
}

// sentAt returns the zero time for an unknown message.
func (l *ledger) sentAt(body string) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sent[body]
}

// checkTurns fails if a member has received a message that was published during a later turn.
func (l *ledger) checkTurns(turns []*turn) error {
	for _, earlier := range turns {
		sent := l.sentAt(earlier.newest)
		for _, later := range turns {
			if earlier.to.Before(later.from) && later.to.Before(sent) {
				return fmt.Errorf("%s received %q, which was published after %s had taken over", earlier.member, earlier.newest, later.member)
			}
		}
	}
	return nil
}
