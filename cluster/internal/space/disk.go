package space

import (
	"sync"
	"time"
)

// Fractions of Disk.MinFree. The reserve is a quarter of it.
const (
	resumeDivisor  = 4  // a full disk needs this much more than MinFree to count as free again
	measureDivisor = 64 // the disk is measured again after this much was admitted
	// A full node catches up if the leader's state is this much smaller than its own.
	shrinkDivisor = 16
	// Catching up leaves this much of the free space and the reserve unused. Entries leave more, so
	// that a small snapshot still fits after them.
	entryFloorDivisor    = 8
	snapshotFloorDivisor = 16
)

// State is what a node's disk space means for its part in the cluster.
type State struct {
	Report
	Spare bool // the cluster can do without this node
}

// Disk tracks the local disk and decides which entries it takes. It is safe for concurrent use.
type Disk struct {
	MinFree uint64 // bytes below which the disk is full
	// Free returns the free bytes, and those left in the reserve.
	Free func() (free, reserve uint64, err error)

	mu        sync.Mutex // guards the fields below
	report    Report
	measured  bool
	available uint64 // free and reserved bytes at the last measurement
	admitted  uint64 // bytes since then
	peak      uint64 // the highest value of available since the node was last caught up
	wanted    uint64 // size of an entry that did not fit; 0 if there is none
	spareTo   time.Time
	shrinks   bool // catching up would free space
}

// Measure updates the state from the file system. After an error, the previous figures stay.
func (d *Disk) Measure() {
	free, reserve, err := d.Free()
	if err != nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	limit := d.MinFree
	if d.report.Full {
		limit += limit / resumeDivisor
	}
	d.measured, d.available, d.admitted, d.report = true, free+reserve, 0, Report{}
	d.peak = max(d.peak, d.available)
	if headroom := free - min(free, limit); headroom < d.MinFree {
		d.report = Report{Low: true, Full: free < limit, Headroom: headroom}
	}
	if d.fits(d.wanted) {
		d.wanted = 0
	}
}

// Decide applies a verdict. stateBytes is the size of this node's state on disk.
func (d *Disk) Decide(v Verdict, stateBytes uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.spareTo, d.shrinks = time.Time{}, stateBytes > v.StateBytes+d.MinFree/shrinkDivisor
	if v.Spare {
		d.spareTo = time.Now().Add(Expiry)
	}
}

// State returns the current state.
func (d *Disk) State() State {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state()
}

func (d *Disk) state() State {
	s := State{Report: d.report, Spare: time.Now().Before(d.spareTo)}
	s.Refusing = d.wanted > 0 || s.Full && s.Spare && !d.shrinks
	return s
}

// SmallAppend is the size in bytes to which a leader limits its appends after a refusal.
const SmallAppend = 4 << 20

// Append describes the entries of one request, in bytes.
type Append struct {
	Total uint64
	First uint64 // the first entry
	// Missed counts the entries that the cluster has committed without this node. The others may be
	// acknowledgements that wait for this node, and can use all of the reserve.
	Missed uint64
}

// Admit reports whether the node takes an append. If State.Refusing is false after a refusal, it
// would take fewer entries.
func (d *Disk) Admit(a Append) bool {
	d.mu.Lock()
	outdated := a.Total > 0 && d.admitted+a.Total > d.MinFree/measureDivisor
	d.mu.Unlock()
	if outdated {
		d.Measure()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	s, need := d.state(), a.Missed
	if s.Spare {
		need = a.Total
	}
	if s.Refusing {
		return false
	}
	if need > 0 && !d.fits(need) {
		if !d.fits(a.First) {
			d.wanted = a.First
		}
		return false
	}
	d.admitted += a.Total
	return true
}

// Retry forgets the entry that did not fit. The leader then sends it again, or a snapshot that has
// replaced it and may be smaller.
func (d *Disk) Retry() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.wanted = 0
}

// CaughtUp records that the node has all committed entries.
func (d *Disk) CaughtUp() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peak = d.available
}

// fits reports whether catching up may use the bytes. A node that is needed may always use half of
// what it had when it fell behind, so that a few missed entries do not stop consumers.
func (d *Disk) fits(bytes uint64) bool {
	floor := d.MinFree / entryFloorDivisor
	if !d.state().Spare {
		floor = min(floor, d.peak/2)
	}
	return !d.measured || d.admitted+bytes+floor <= d.available
}

// SnapshotRoom returns the bytes that a received snapshot may take, given the free ones. A full
// node that is catching up may use most of its reserve too.
func (d *Disk) SnapshotRoom(free uint64) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.state(); !s.Full || s.Spare && !d.shrinks {
		return free
	}
	return d.available - min(d.available, d.MinFree/snapshotFloorDivisor)
}
