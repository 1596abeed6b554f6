package quota

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

type fixedBudget uint64

func (b fixedBudget) SmallestBudget() (string, uint64) { return "n1", uint64(b) }
func (fixedBudget) Low() flow.Resources                { return 0 }

func TestDeclarationsInFlightShareThePool(t *testing.T) {
	u := New(fsm.New(fsm.Options{}), fixedBudget(256<<20))
	for vhost, want := range []int{138, 23, 4} {
		admitted := 0
		for u.Admit(Owner{Vhost: fsm.VhostInfo{Number: uint64(vhost + 2)}}, Declaration(1<<20, nil)) == nil {
			admitted++
		}
		if admitted != want {
			t.Errorf("vhost %d got %d MiB, want %d", vhost, admitted, want)
		}
	}
}

func TestTheOnlyVhostHasNoShare(t *testing.T) {
	u := New(fsm.New(fsm.Options{}), fixedBudget(256<<20))
	if err := u.Admit(Owner{Vhost: fsm.VhostInfo{Number: 1}}, Declaration(200<<20, nil)); err != nil {
		t.Error(err)
	}
}

func TestHoldingsDependOnTheCause(t *testing.T) {
	u := New(nil, nil)
	u.Count(Owner{}, Channel(), 1)
	vhosts := []fsm.VhostUsage{{StoredBytes: 10, StreamBytes: 7, Messages: 5, Unwritten: 2, Bindings: 4}}
	for cause, want := range map[flow.Cause]string{flow.FullDisk: "messages 3,streams 7,", flow.SlowDisk: "messages 2,",
		flow.FullMemory: fmt.Sprintf("messages 5,bindings 4,channels %d,", channelBytes)} {
		got := ""
		for _, h := range Holdings(cause, vhosts, u) {
			got += fmt.Sprintf("%s %d,", h.Kind, h.Bytes)
		}
		if got != want {
			t.Errorf("cause %d: got %s, want %s", cause, got, want)
		}
	}
}
