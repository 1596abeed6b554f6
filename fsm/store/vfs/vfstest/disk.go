package vfstest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Disk is an in-memory disk for one test run. It records the calls of the simulated processes that
// use it and can inject a fault into one of them. It is safe for concurrent use and works inside a
// synctest bubble.
type Disk struct {
	Mem *vfs.Mem
	// EndHung makes an injected hang kill the simulated process at once, as the watchdog eventually
	// would. Set it before the run.
	EndHung bool

	normalize func(string) string // applied to recorded names; may be nil
	call      Call
	kind      Kind
	armed     bool

	power   sync.RWMutex // read-locked during each call; guards process
	process *process     // the running process; nil if there is none

	mu    sync.Mutex // guards the fields below
	trace []Call
	seen  map[Call]int // call counts by operation and name
	hit   bool
}

// process is one simulated process, from Start until it is killed or loses power.
type process struct {
	down   chan struct{} // closed when an injected fault cuts the power
	killed chan struct{} // closed by Kill and by a power loss
}

// NewDisk returns an empty disk. If normalize is not nil, it must strip the parts of a file name
// that differ between runs.
func NewDisk(normalize func(string) string) *Disk {
	return &Disk{Mem: vfs.NewMem(), normalize: normalize, seen: map[Call]int{}}
}

// Pick selects the call to fail and the kind of fault. Call it before the run.
func (d *Disk) Pick(c Call, k Kind) { d.call, d.kind, d.armed = c, k, true }

// Hit reports whether the call selected by Pick has been made.
func (d *Disk) Hit() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hit
}

// Calls returns the calls recorded so far.
func (d *Disk) Calls() []Call {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.trace
}

// Start starts a simulated process and returns its file system. down is closed if an injected fault
// cuts the power. After a power loss or Kill, all of the process's calls fail with EIO.
func (d *Disk) Start() (files vfs.FS, down <-chan struct{}) {
	proc := &process{down: make(chan struct{}), killed: make(chan struct{})}
	d.power.Lock()
	d.process = proc
	d.power.Unlock()
	return vfs.Hook(d.Mem, func(op vfs.Op, name string, size int, call func(int) error) error {
		return d.around(proc, op, name, size, call)
	}), proc.down
}

// Kill kills the running process. Its completed writes remain, its later calls fail, and its hung
// calls return.
func (d *Disk) Kill() {
	d.power.Lock()
	defer d.power.Unlock()
	if d.process != nil {
		close(d.process.killed)
		d.process = nil
	}
}

// Down reports whether no process is running, because it was killed or lost power.
func (d *Disk) Down() bool {
	d.power.RLock()
	defer d.power.RUnlock()
	return d.process == nil
}

// Cut kills the running process and simulates a power loss, which discards all unsynced data.
func (d *Disk) Cut() {
	d.Kill()
	d.Mem.Crash(nil)
}

func (d *Disk) around(proc *process, op vfs.Op, name string, size int, call func(int) error) error {
	picked := d.record(op, name)
	fail := func(err error) error { return &os.PathError{Op: string(op), Path: name, Err: err} }
	if picked && d.kind == Hangs {
		if d.EndHung {
			d.Kill()
		}
		<-proc.killed
		return fail(syscall.EIO)
	}
	if picked && d.kind.Crash() {
		d.crash(proc, op, size, call)
		return fail(syscall.EIO)
	}
	d.power.RLock()
	defer d.power.RUnlock()
	switch {
	case d.process != proc:
		return fail(syscall.EIO)
	case picked && d.kind == Short:
		if err := call(size / 2); err != nil {
			return err
		}
		return fail(syscall.ENOSPC)
	case picked:
		return fail(syscall.EIO)
	}
	return call(size)
}

// crash kills the process and cuts the power before, during or after a call.
func (d *Disk) crash(proc *process, op vfs.Op, size int, call func(int) error) {
	d.power.Lock()
	defer d.power.Unlock()
	if d.process != proc {
		return
	}
	var part *rand.Rand
	if d.kind == CrashTorn {
		part = rand.New(rand.NewPCG(uint64(d.call.Nth), uint64(len(d.call.Name))))
	}
	syncs := op == vfs.OpSync || op == vfs.OpSyncDir
	if d.kind == CrashAfter || d.kind == CrashTorn && !syncs {
		_ = call(size)
	}
	d.process = nil
	d.Mem.Crash(part)
	close(proc.killed)
	close(proc.down)
}

// record counts a call and reports whether it is the one selected by Pick.
func (d *Disk) record(op vfs.Op, name string) bool {
	if d.normalize != nil {
		name = d.normalize(name)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	c := Call{Op: op, Name: name}
	d.seen[c]++
	c.Nth = d.seen[c]
	d.trace = append(d.trace, c)
	if d.armed && c == d.call && !d.hit {
		d.hit = true
		return true
	}
	return false
}

// Fault is a call and the kind of fault to inject into it.
type Fault struct {
	Call Call
	Kind Kind
}

func (f Fault) String() string { return fmt.Sprintf("%v %v", f.Call, f.Kind) }

// Faults returns every applicable fault for each of the calls.
func Faults(calls []Call) (all []Fault) {
	for _, c := range calls {
		for _, k := range c.Kinds() {
			all = append(all, Fault{c, k})
		}
	}
	return all
}
