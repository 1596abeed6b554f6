package connio

import "testing"

func TestRemoteBufferChargesLikeOutgoing(t *testing.T) {
	const limit = 8 << 20
	r := RemoteBuffer{Budget: NewBudget(limit)}
	for _, step := range []struct{ add, reserved int64 }{
		{-1 << 20, 0}, // credit
		{1<<20 + MinBuffered, 0},
		{1000, 1000},
		{limit, limit / largeMessageShare},
		{-limit, 1000},
	} {
		r.Add(step.add)
		if r.Budget.Reserved() != step.reserved {
			t.Fatalf("%d bytes are reserved after adding %d, want %d", r.Budget.Reserved(), step.add, step.reserved)
		}
	}
	r.Close()
	r.Add(limit)
	if r.Budget.Reserved() != 0 {
		t.Fatalf("%d bytes are reserved after Close", r.Budget.Reserved())
	}
}
