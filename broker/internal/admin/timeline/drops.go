package timeline

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
)

const (
	dropsShownFor    = time.Hour // after the last loss
	dropsLogInterval = time.Minute
)

// Drops notices when the cluster drops dead letters or delayed messages that no queue accepts. The
// zero value is ready, and safe for concurrent use.
type Drops struct {
	mu            sync.Mutex
	counting      bool // the totals have been current once, so a rise is a new loss
	dead, delayed losses
	logged        time.Time
}

type losses struct {
	total            uint64 // the cluster's counter
	recent, unlogged uint64
	last             time.Time
}

func (l *losses) observe(now time.Time, total uint64, counting bool) {
	if now.Sub(l.last) >= dropsShownFor {
		l.recent = 0
	}
	if counting && total > l.total {
		l.recent += total - l.total
		l.unlogged += total - l.total
		l.last = now
	}
	l.total = max(l.total, total) // concurrent observers may pass older totals
}

// Observe records the cluster's totals. current is false while the node replays earlier entries.
func (d *Drops) Observe(now time.Time, deadLetters, delayed uint64, current bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dead.observe(now, deadLetters, d.counting)
	d.delayed.observe(now, delayed, d.counting)
	d.counting = d.counting || current
}

// Log logs the losses that it has not logged yet, at most once a minute.
func (d *Drops) Log(now time.Time, log *slog.Logger) {
	d.mu.Lock()
	dead, delayed := d.dead.unlogged, d.delayed.unlogged
	due := dead+delayed > 0 && now.Sub(d.logged) >= dropsLogInterval
	if due {
		d.dead.unlogged, d.delayed.unlogged, d.logged = 0, 0, now
	}
	d.mu.Unlock()
	if due {
		log.Warn("dropped messages that no queue accepted; check that their exchanges exist and have bindings",
			"dead_letters", dead, "delayed_messages", delayed)
	}
}

// Problems returns one problem for each kind of message that was dropped in the last hour.
func (d *Drops) Problems() (list []httpapi.Problem) {
	d.mu.Lock()
	defer d.mu.Unlock()
	add := func(l *losses, what, advice string) {
		if l.recent > 0 {
			list = append(list, httpapi.Problem{Severity: httpapi.Warning, Advice: advice + ", and then restore them from the trash",
				Nodes:   []string{},
				Runbook: "messages-are-dropped", Summary: fmt.Sprintf("%s were dropped because no queue accepted them: "+
					"%d, the last at %s", what, l.recent, l.last.UTC().Format(time.RFC3339))})
		}
	}
	add(&d.dead, "dead letters", "check that each queue's dead-letter exchange exists and has a matching binding")
	add(&d.delayed, "delayed messages", "add a matching binding or an alternate exchange")
	return list
}
