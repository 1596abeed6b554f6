package faults

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Without -all, the tests try one in this many faults.
const (
	stride      = 29
	quickStride = 83 // replaces stride unless TEST_FULL is set
	hangStride  = 47
)

// Hangs are tested in real time, because virtual time does not advance while a goroutine waits for
// a mutex that a hung call holds.
const (
	hangLimit       = 200 * time.Millisecond // the node's disk timeout
	concurrentHangs = 32
)

// recordCalls runs the script without a fault and returns its file operations.
func recordCalls(t *testing.T) (calls []vfstest.Call) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := newRunner()
		if err := p.run(false); err != nil || len(p.exits) > 0 {
			t.Fatal("the run without a fault failed: ", err, p.exits)
		}
		calls = p.machine.disk.Calls()
	})
	if len(calls) < 300 {
		t.Fatalf("the script makes %d file operations, want at least 300", len(calls))
	}
	return calls
}

// selectFaults returns the faults to try: every stride-th one whose kind matches, or all matching
// ones with -all.
func selectFaults(calls []vfstest.Call, stride int, match func(vfstest.Kind) bool) (selected []vfstest.Fault) {
	n := 0
	for _, f := range vfstest.Faults(calls) {
		if !match(f.Kind) || *kindFlag >= 0 && f.Kind != vfstest.Kind(*kindFlag) {
			continue
		}
		n++
		if *all || n%stride == 1 {
			selected = append(selected, f)
		}
	}
	return selected
}

// outcomes collects the results of the runs. It is safe for concurrent use.
type outcomes struct {
	mu     sync.Mutex // guards the fields below
	began  time.Time
	runs   int
	missed int // runs that never triggered their fault
	counts map[string]int
	failed []error
}

func newOutcomes() *outcomes { return &outcomes{began: time.Now(), counts: map[string]int{}} }

// add records the result of a run with the fault f.
func (e *outcomes) add(f vfstest.Fault, p *runner, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.runs++
	if !p.machine.disk.Hit() {
		e.missed++
	}
	if err != nil {
		e.failed = append(e.failed, fmt.Errorf("%v: %w (%v)", f, err, p.exits))
	}
	outcome := "the node kept running"
	if len(p.exits) > 0 {
		outcome = p.exits[0].Error()
	}
	e.counts[fmt.Sprintf("%s %s %v: %s", f.Call.Op, f.Call.Name, f.Kind, outcome)]++
}

func (e *outcomes) report(t *testing.T) {
	for _, err := range e.failed {
		t.Error(err)
	}
	t.Logf("%d faults in %v, %d not triggered", e.runs, time.Since(e.began).Round(time.Millisecond), e.missed)
	if e.missed*20 > e.runs {
		t.Errorf("%d of %d faults were not triggered", e.missed, e.runs)
	}
	if !testing.Verbose() {
		return
	}
	var lines []string
	for outcome, n := range e.counts {
		lines = append(lines, fmt.Sprintf("%4d %.300s", n, outcome))
	}
	slices.SortFunc(lines, func(a, b string) int { return len(a) - len(b) })
	for _, l := range lines {
		t.Log(l)
	}
}

// TestEveryFileCallFailsOnce runs the script on a single node once for each way in which each file
// operation can fail. After every restart the node must have exactly the confirmed state, plus
// possibly the effect of the step in flight. It must complete the script, and a final restart must
// change nothing.
func TestEveryFileCallFailsOnce(t *testing.T) {
	calls := recordCalls(t)
	t.Logf("%d calls", len(calls))
	e := newOutcomes()
	for _, f := range selectFaults(calls, testenv.Scaled(quickStride, stride), func(k vfstest.Kind) bool { return k != vfstest.Hangs }) {
		synctest.Test(t, func(t *testing.T) {
			p := newRunner()
			p.machine.disk.Pick(f.Call, f.Kind)
			e.add(f, p, p.run(f.Kind == vfstest.Fails)) // reported later, so that all faults are tried
		})
	}
	e.report(t)
}

// TestEveryFileCallHangsOnce is like TestEveryFileCallFailsOnce for operations that never return.
// The node must exit on its own with an error about the hang, and continue after a restart.
func TestEveryFileCallHangsOnce(t *testing.T) {
	faults := make(chan vfstest.Fault)
	e := newOutcomes()
	var runs sync.WaitGroup
	for range concurrentHangs {
		runs.Go(func() {
			for f := range faults {
				p := newRunner()
				p.machine.diskTimeout = hangLimit
				p.machine.disk.Pick(f.Call, f.Kind)
				err := p.run(false)
				if err == nil && p.machine.disk.Hit() { // faults that were never triggered are counted separately
					err = p.checkHangDetected()
				}
				e.add(f, p, err)
			}
		})
	}
	for _, f := range selectFaults(recordCalls(t), hangStride, func(k vfstest.Kind) bool { return k == vfstest.Hangs }) {
		if f.Call.Op != vfs.OpRemoveAll || testenv.Scaled(*all, true) { // a hung removal is reported only after 30 s
			faults <- f
		}
	}
	close(faults)
	runs.Wait()
	e.report(t)
}
