package relay

import "testing"

// A follower that pauses briefly keeps its clients, but one that stays silent loses them.
func TestClientsOfSilentFollowerAreDisconnected(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	a := n.start(t, "a", echoFront("a"))
	pausing, silent := n.start(t, "b", echoFront("b")), n.start(t, "c", echoFront("c"))
	kept, _ := greet(t, pausing)
	lost, _ := greet(t, silent)
	n.recordContact("c")
	for range 3 {
		n.recordContact("b")
		for range maxSilentChecks {
			a.server.closeSilentFollowers()
		}
	}
	if _, err := readFrame(lost); err == nil {
		t.Error("the silent follower's client is still connected")
	}
	sent := frame(3, []byte("still there"))
	_, _ = kept.Write(sent)
	if got, err := readFrame(kept); err != nil || string(got) != string(sent) {
		t.Errorf("the paused follower's client got %q, %v; want its echo", got, err)
	}
}
