package parameters

import "github.com/warrenmq/warren/fsm/internal/command"

// Links returns the number of shovels and federation upstreams.
func (list Images) Links() (n int) {
	for _, p := range list {
		if p.key().countsAsShovel() {
			n++
		}
	}
	return n
}

// HoldLinks sets whether all shovels and federation links must stay disconnected. The hold is not a
// parameter, so definitions neither contain nor change it.
func (t *Table) HoldLinks(held bool) { t.held = held }

// HoldExistingLinks sets the hold if there is a shovel or a federation upstream.
func (t *Table) HoldExistingLinks() {
	for key := range t.values {
		if key.countsAsShovel() {
			t.held = true
			t.env.Changed()
			return
		}
	}
}

// LinksHeld reports whether the hold is set.
func (t *Table) LinksHeld() bool { return t.held }

// ReleaseLinks ends the hold.
func (t *Table) ReleaseLinks() command.Result {
	if !t.held {
		return command.Refuse(command.NotFound, "shovels and federation links are not held")
	}
	t.held = false
	t.env.Changed()
	return command.Result{}
}
