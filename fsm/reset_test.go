package fsm

import "testing"

// After Reset, a machine is identical to a new one, including the default vhost.
func TestResetRestoresInitialState(t *testing.T) {
	m := New(Options{})
	_, want := m.Hash()
	reset, ok := m.FSM().(interface{ Reset() error })
	if !ok {
		t.Fatal("the FSM has no Reset method")
	}
	must(t, reset.Reset())
	if _, ok := m.Vhost("/"); !ok {
		t.Error("the default vhost is missing")
	}
	if _, got := m.Hash(); got != want {
		t.Errorf("hash = %x, want %x", got, want)
	}
}
