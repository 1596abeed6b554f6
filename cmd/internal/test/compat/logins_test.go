package compat

import (
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// This file writes and checks the logins that feature level 29 adds.

const (
	sha256Algorithm = "rabbit_password_hashing_sha256"
	endedSession    = 29
)

// defaultLogins ends with the password guest, because the rest of the scenario logs in with that.
var defaultLogins = fsm.DefaultLogins{
	{Name: "former", Algorithm: sha256Algorithm, Hash: importedHash},
	{Name: "guest", Algorithm: sha256Algorithm, Hash: "c2FsdDRwMuw4kgNZhm0cEYx1m4NAR6BCdplxDdFbnDjbRIKq"},
}

// writeLogins must precede the adoption of guest.
func writeLogins(t *testing.T, w *writer, v variant) {
	appendCommands(t, w, v, "", func(b *fsm.Batch, _ uint64) {
		previous, now := "", time.Now()
		for _, l := range defaultLogins {
			b.Append(fsm.SetDefaultLogin{Name: l.Name, Algorithm: l.Algorithm, Hash: l.Hash, Previous: previous})
			previous = l.Hash
		}
		b.Append(fsm.PutConsoleKey{Key: "a key for the fixture"})
		b.Append(fsm.LogOut{Session: endedSession, User: 1, Now: now.Unix(), Until: now.Add(8 * time.Hour).Unix()})
	})
}

func checkStoredLogins(t *testing.T, m *fsm.Machine, level uint16) {
	if level < fsm.LevelDefaultLogin {
		return
	}
	if got := m.DefaultLogins(); !slices.Equal(got, defaultLogins) {
		t.Errorf("got the default logins %q, want %q", got, defaultLogins)
	}
	if m.ConsoleKey() == "" || !m.LoggedOut(endedSession) {
		t.Error("the console's key or its logout is missing")
	}
}
