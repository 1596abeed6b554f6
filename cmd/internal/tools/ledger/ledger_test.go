package ledger

import "testing"

func TestLedgerCounts(t *testing.T) {
	l := New(7, 2)
	body := make([]byte, StampBytes)
	for seq := range uint64(200) {
		l.Confirmed(1, seq)
		if seq == 150 {
			continue // simulate a lost message
		}
		Stamp{7, 1, seq, 5}.Put(body)
		s, ok := Read(body)
		if !ok || s.Sequence != seq || !l.Delivered(s, false) {
			t.Fatalf("stamp %+v, %v", s, ok)
		}
	}
	l.Delivered(Stamp{Run: 7, Publisher: 1, Sequence: 3}, true)
	l.Delivered(Stamp{Run: 7, Publisher: 1, Sequence: 4}, false)
	// This message was never confirmed, so it counts only as delivered.
	l.Delivered(Stamp{Run: 7, Publisher: 0, Sequence: 9}, false)
	for _, foreign := range []Stamp{{Run: 8}, {Run: 7, Publisher: 2}, {Run: 7, Sequence: maxSequence}} {
		if l.Delivered(foreign, false) {
			t.Errorf("foreign stamp %+v was accepted", foreign)
		}
	}
	if got, want := l.Totals(), (Totals{Confirmed: 200, Delivered: 200, Duplicated: 2, Unmarked: 1, Lost: 1}); got != want {
		t.Errorf("totals %+v, want %+v", got, want)
	}
	if _, ok := Read(body[:StampBytes-1]); ok {
		t.Error("Read accepted a body shorter than a stamp")
	}
}

func TestBodyRevealsDamage(t *testing.T) {
	body := Body("a", 2048)
	if !IsBody("a", body) {
		t.Error("an intact body was refused")
	}
	for name, damaged := range map[string][]byte{
		"empty":     nil,
		"truncated": body[:1024],
		"mixed":     append(body[:1024:1024], Body("b", 2048)[1024:]...),
	} {
		if IsBody("a", damaged) {
			t.Errorf("the %s body was accepted", name)
		}
	}
}
