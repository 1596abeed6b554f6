package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/tables/logout"
	"github.com/warrenmq/warren/fsm/store"
)

// ConsoleKey returns the secret of the first PutConsoleKey, or "". Backups omit it, because it would
// turn their password hashes into logins. The state hash therefore does not cover it.
func (m *Machine) ConsoleKey() string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).consoleKey
}

// LoggedOut reports whether a LogOut has ended a session of the console.
func (m *Machine) LoggedOut(session uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).logouts.Has(session)
}

func (s *state) applyLogOut(c *LogOut) Result {
	s.entry.accessChanged = true // ends the session's traces
	return s.logouts.Add(c)
}

// consoleSection belongs to the cluster, so a restore keeps the target's.
type consoleSection struct {
	Key     string
	Logouts []logout.Row
}

func (i *consoleSection) capture(v *saver) { *i = v.console }
func (i *consoleSection) renumber(offsets) {}

func (i *consoleSection) load(l *loader) error {
	l.consoleKey = i.Key
	if !l.logouts.Load(i.Logouts) {
		return fmt.Errorf("%w: the console's logouts are invalid", store.ErrManifest)
	}
	return nil
}
