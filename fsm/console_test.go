package fsm

import (
	"bytes"
	"io"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/tables/logout"
)

func TestLogoutsAreReplicatedState(t *testing.T) {
	w := newHarnessAt(t, feature.Logouts)
	_, before := w.Hash()
	w.do(PutConsoleKey{Key: "first key"}, PutConsoleKey{Key: "second key"}, LogOut{Session: 7, User: 1, Until: 10})
	_, after := w.Hash()
	w.is("the hash covers the logout", before != after, true)
	w.reload()
	w.is("key after a snapshot", w.ConsoleKey(), "first key")
	w.is("logout after a snapshot", w.LoggedOut(7), true)

	var backup bytes.Buffer
	must(t, w.ExportIntact(func(ExportHead) (io.Writer, error) { return &backup, nil }))
	w.is("the backup has the key", bytes.Contains(backup.Bytes(), []byte("first key")), false)
	_, err := VerifyExport(&backup)
	must(t, err)

	target := newHarnessAt(t, feature.Logouts)
	target.do(PutConsoleKey{Key: "own key"}, LogOut{Session: 8, User: 1, Until: 10})
	target.restoreFrom(w, FinishRestore{})
	w.is("key after a restore", target.ConsoleKey(), "own key")
	w.is("the target's logout after a restore", target.LoggedOut(8), true)
}

func TestLogoutsAreBoundedAndNeverEvicted(t *testing.T) {
	w := newHarnessAt(t, feature.Logouts)
	w.do(LogOut{Session: 1 << 40, User: 2, Until: 20})
	for session := range uint64(logout.MaxPerUser) {
		w.is("logout", w.one(LogOut{Session: session, User: 1, Until: 10}).Code, OK)
	}
	next := LogOut{Session: logout.MaxPerUser, User: 1, Now: 9, Until: 30}
	w.wantRefusal(w.one(next), "the user has reached")
	w.is("a repeated logout", w.one(LogOut{Session: 0, User: 1, Until: 10}).Code, OK)
	w.is("another user's logout", w.one(LogOut{Session: 1 << 41, User: 2, Until: 20}).Code, OK)
	next.Now = 10
	w.is("after the others have expired", w.one(next).Code, OK)
	w.is("an expired logout", w.LoggedOut(0), false)
	w.is("another user's earlier logout", w.LoggedOut(1<<40), true)

	full := make([]logout.Row, logout.Max)
	for i := range full {
		full[i] = logout.Row{Session: uint64(i), User: uint64(i), Until: 40}
	}
	w.is("a full table is valid", stateOf(w.Machine).logouts.Load(full), true)
	w.wantRefusal(w.one(LogOut{Session: 1 << 42, User: 1 << 42, Now: 10, Until: 40}), "the cluster has reached")
	w.is("unsorted rows are valid", new(logout.Table).Load([]logout.Row{{Session: 2}, {Session: 1}}), false)
}
