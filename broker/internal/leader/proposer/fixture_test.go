package proposer

import (
	"cmp"
	"testing"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const defaultEntryBytes = 1000 << 10

// newTestProposer returns a proposer for term 1 that is not running. It completes the given
// options.
func newTestProposer(o Options) *Proposer {
	failed := make(chan struct{})
	o.Fail, o.Failed = func(error) { close(failed) }, failed
	o.Machine, o.Clock, o.Pacer, o.Stats = fsm.New(fsm.Options{}), &Clock{}, flow.NewPacer(), &Stats{}
	o.Term = 1
	o.EntryBytes = cmp.Or(o.EntryBytes, defaultEntryBytes)
	o.MaxInFlight = cmp.Or(o.MaxInFlight, 256<<20)
	o.BeforeResults, o.AfterResults = func(*fsm.Applied) {}, func(*fsm.Applied) {}
	return New(o)
}

// fixedSettlement is a Mergeable that never grows.
type fixedSettlement struct{ kind fsm.SettleKind }

func (*fixedSettlement) Size() int              { return 32 }
func (s *fixedSettlement) Kind() fsm.SettleKind { return s.kind }

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
