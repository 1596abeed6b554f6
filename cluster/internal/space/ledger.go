package space

import (
	"maps"
	"sync"
	"time"
)

// Expiry is how long a Report or a Verdict is valid.
const Expiry = 3 * time.Second

// Report describes a node's disk. The zero value means ample space.
type Report struct {
	Low      bool   `msgpack:"low,omitempty"`      // close enough to full to throttle publishers
	Full     bool   `msgpack:"full,omitempty"`     // implies Low
	Headroom uint64 `msgpack:"headroom,omitempty"` // bytes until it is full; set only if Low
	Refusing bool   `msgpack:"refusing,omitempty"` // the node accepts no entries
}

// outlasts reports whether r has clearly more space than other. Without the margin, each of several
// disks that fill together would look fuller than the older reports of the rest.
func (r Report) outlasts(other Report) bool {
	return !r.Full && !r.Refusing && (!r.Low || other.Low && r.Headroom >= 2*other.Headroom)
}

// Verdict is the leader's answer to a Report.
type Verdict struct {
	Spare      bool   `msgpack:"spare,omitempty"`
	StateBytes uint64 `msgpack:"state_bytes,omitempty"` // the size of the leader's state on disk
}

// Ledger holds the latest reports, by server ID. The zero value is ready for concurrent use.
type Ledger struct {
	mu      sync.Mutex
	reports map[string]received
}

type received struct {
	Report
	at time.Time
}

// Record stores a server's report.
func (l *Ledger) Record(server string, r Report) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reports == nil {
		l.reports = map[string]received{}
	}
	maps.DeleteFunc(l.reports, func(_ string, r received) bool { return time.Since(r.at) > Expiry })
	l.reports[server] = received{r, time.Now()}
}

// Report returns a server's report, or the zero value if it has sent none lately.
func (l *Ledger) Report(server string) Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.reports[server]; time.Since(r.at) <= Expiry {
		return r.Report
	}
	return Report{}
}

// Spare reports whether a majority of the voters keeps up and has clearly more space than server.
func (l *Ledger) Spare(server string, voters []string, keepsUp func(server string) bool) bool {
	own, better := l.Report(server), 0
	for _, v := range voters {
		if v != server && keepsUp(v) && l.Report(v).outlasts(own) {
			better++
		}
	}
	return better > len(voters)/2
}
