// Package parameters holds the named values that configure something outside the state machine,
// such as a shovel or the cluster's name. It interprets only the local URIs of shovels and
// upstreams, and never puts a value into a result, because it may contain passwords.
//
// The table also records who set a shovel, and ties the shovel to the vhosts and users that it
// names. Deleting one of those breaks its ties, so that the shovel cannot use a later one of the same
// name. Ties hold no numbers, which a restore or the adoption of the default user would change.
package parameters

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/tables/access"
)

// Limits of parameters.
const (
	Max      = 4096 // in the whole cluster, but see reserved
	MaxBytes = 16 << 10
)

// Key identifies a parameter. Vhost is 0 for a global one.
type Key struct {
	Vhost           uint64
	Component, Name string
}

// Table holds the parameters, and a Record for each shovel and upstream.
type Table struct {
	env     Environment
	values  map[Key]string
	records map[Key]Record
	counts  counts
	held    bool // see HoldLinks
	sum     uint64
}

// Environment is what a Table needs from the rest of the state.
type Environment struct {
	Level      func() uint16 // the feature level
	VhostName  func(number uint64) (name string, exists bool)
	MaxShovels func(vhost uint64) int64 // -1 for no limit
	User       func(name string) (access.UserInfo, bool)

	Changed      func()    // follows every change but that of a position
	Set, Cleared func(Key) // follow the changes that users can see
}

// NewTable returns an empty table.
func NewTable(env Environment) Table {
	return Table{env: env, values: map[Key]string{}, records: map[Key]Record{}}
}

// Sum returns the table's part of the state hash.
func (t *Table) Sum() uint64 {
	if t.held {
		return t.sum + digest.SeedLinkHold
	}
	return t.sum
}

// Len returns the number of parameters and positions.
func (t *Table) Len() int { return len(t.values) }

// Get returns the value of a parameter or a position.
func (t *Table) Get(vhost uint64, component, name string) (value string, ok bool) {
	value, ok = t.values[Key{vhost, component, name}]
	return value, ok
}

// All yields the parameters in no order, without positions.
func (t *Table) All(yield func(key Key, value string) bool) {
	for key, value := range t.values {
		if !key.isPosition() && !yield(key, value) {
			return
		}
	}
}

func (t *Table) hasVhost(number uint64) bool {
	_, exists := t.env.VhostName(number)
	return exists
}

func (k Key) digest(value string) uint64 {
	h := digest.String(digest.Mix(digest.SeedParameter, k.Vhost), k.Component)
	return digest.String(digest.String(h, k.Name), value)
}

func compareKeys(a, b Key) int {
	return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Component, b.Component), cmp.Compare(a.Name, b.Name))
}

func (t *Table) checkPut(c *command.PutParameter) command.Result {
	switch {
	case c.Vhost != 0 && !t.hasVhost(c.Vhost):
		return command.NoVhost(c.Vhost)
	case c.Vhost == 0 && c.Component != "":
		return command.Invalid("a global parameter has no component")
	case len(c.Value) > MaxBytes:
		return command.Invalid("a parameter's value must be at most %d bytes long, not %d",
			MaxBytes, len(c.Value))
	}
	if r := command.CheckLabel("parameter's component", c.Component); r.Code != command.OK && c.Vhost != 0 {
		return r
	}
	return command.CheckLabel("parameter's name", c.Name)
}

// Put creates or replaces a parameter.
func (t *Table) Put(c *command.PutParameter) command.Result {
	if r := t.checkPut(c); r.Code != command.OK {
		return r
	}
	key := Key{c.Vhost, strings.Clone(c.Component), strings.Clone(c.Name)}
	before, exists := t.values[key]
	if !exists {
		if r := t.checkLimits(key); r.Code != command.OK {
			return r
		}
	}
	t.set(key, strings.Clone(c.Value))
	if key.Component == Shovel && t.env.Level() >= feature.ShovelTies {
		t.tieShovel(key, c.Value)
	} else if key.Component == Upstream && t.env.Level() >= feature.Federation {
		t.tieUpstream(key, c.Value)
	}
	if !exists || before != c.Value {
		t.env.Set(key)
	}
	return command.Result{Created: !exists}
}

// Delete removes a parameter with its record and position.
func (t *Table) Delete(c *command.DeleteParameter) command.Result {
	key := Key{c.Vhost, c.Component, c.Name}
	if value, ok := t.values[key]; !ok || key.isPosition() || c.IfValue != "" && c.IfValue != value {
		return command.Refuse(command.NotFound, "no parameter '%.255s'", c.Name)
	}
	t.remove(key)
	if c.Component == Shovel {
		t.remove(Key{Vhost: c.Vhost, Name: c.Name}) // its position
	}
	t.removeRecord(key)
	t.env.Cleared(key)
	return command.Result{}
}

func (t *Table) set(key Key, value string) {
	t.remove(key)
	t.values[key] = value
	t.counts.add(key, 1)
	t.sum += key.digest(value)
	t.env.Changed()
}

func (t *Table) remove(key Key) {
	if value, ok := t.values[key]; ok {
		delete(t.values, key)
		t.counts.add(key, -1)
		t.sum -= key.digest(value)
		t.env.Changed()
	}
}

// DeleteVhost removes the parameters of a vhost, and breaks the ties to it.
func (t *Table) DeleteVhost(number uint64, name string) {
	for key := range t.values {
		if key.Vhost == number {
			t.removeRecord(key)
			t.remove(key)
			if !key.isPosition() {
				t.env.Cleared(key)
			}
		}
	}
	t.breakTies(Vhosts, name, Intact)
}

// Verify recomputes the hash, for tests. It leaves out any record that has outlived its parameter.
func (t *Table) Verify() error {
	var sum uint64
	for key, value := range t.values {
		sum += key.digest(value)
		if r, ok := t.records[key]; ok {
			sum += r.Digest()
		}
	}
	if sum != t.sum {
		return fmt.Errorf("the parameters have the hash %x, but the table tracks %x", sum, t.sum)
	}
	return nil
}
