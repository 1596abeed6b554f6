package parameters

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// The components whose parameters have a Record.
const (
	Shovel   = "shovel"
	Upstream = "federation-upstream"
)

// SetByUser is the kind of setter to which a shovel is tied.
const SetByUser = "user"

// Record returns the record of a shovel or an upstream, or the zero value.
func (t *Table) Record(key Key) Record { return t.records[key] }

func recordKey(r Record) Key {
	if r.Upstream {
		return Key{r.Vhost, Upstream, r.Name}
	}
	return Key{r.Vhost, Shovel, r.Name}
}

// PutShovel is Put for a shovel or an upstream, and also records its setter.
func (t *Table) PutShovel(c *command.PutShovel, component string) command.Result {
	if slices.ContainsFunc(c.Checked, func(number uint64) bool { return !t.hasVhost(number) }) {
		return command.Refuse(command.NotFound, "a vhost of %s '%.255s' was deleted while the %[1]s was being set", component, c.Name)
	}
	result := t.Put(&command.PutParameter{Vhost: c.Vhost, Component: component, Name: c.Name, Value: c.Value})
	if result.Code != command.OK {
		return result
	}
	r := t.records[Key{c.Vhost, component, c.Name}]
	r.SetterKind, r.Setter = strings.Clone(c.SetterKind), strings.Clone(c.Setter)
	if c.SetterKind == SetByUser || c.SetterNumber != 0 && t.env.Level() >= feature.TokenSetters {
		r.Ties = slices.Concat(r.Ties, []Tie{{Role: Setter, Name: r.Setter}})
		if u, ok := t.env.User(c.Setter); c.SetterNumber != 0 && (!ok || u.Number != c.SetterNumber) {
			r, _ = r.Break(Users, c.Setter, Intact)
		}
	}
	t.setRecord(r)
	return result
}

// tieShovel gives a shovel that has just been set a new record, without a setter.
func (t *Table) tieShovel(key Key, value string) {
	if len(t.records[key].BrokenNames(Source)) > 0 {
		t.remove(Key{Vhost: key.Vhost, Name: key.Name}) // a position in a deleted vhost
	}
	t.setRecord(Record{Vhost: key.Vhost, Name: key.Name, Ties: parseShovel(value)})
}

func (t *Table) tieUpstream(key Key, value string) {
	t.setRecord(Record{Vhost: key.Vhost, Name: key.Name, Ties: parseUpstream(value), Upstream: true})
}

// TieStoredShovels ties all shovels to the vhosts and users that exist. The order does not affect
// the result.
func (t *Table) TieStoredShovels(hasVhost func(name string) bool) {
	for key, value := range t.values {
		if key.Component != Shovel {
			continue
		}
		ties := parseShovel(value)
		for i, tie := range ties {
			switch _, stored := t.env.User(tie.Name); {
			case tie.Role == Login && !stored:
				ties[i].State = Unstored
			case tie.Role != Login && !hasVhost(tie.Name):
				ties[i].State = Broken
			}
		}
		t.setRecord(Record{Vhost: key.Vhost, Name: key.Name, Ties: ties})
	}
}

// UntieDeletedUser breaks the ties to a user.
func (t *Table) UntieDeletedUser(name string) { t.breakTies(Users, name, Intact) }

// UntieNewUser breaks the ties to an earlier user of the same name; see Unstored.
func (t *Table) UntieNewUser(name string) { t.breakTies(Users, name, Unstored) }

// breakTies applies Record.Break to all shovels. The order does not affect the result.
func (t *Table) breakTies(roles Role, name string, from State) {
	for _, r := range t.records {
		if r, changed := r.Break(roles, name, from); changed {
			t.setRecord(r)
		}
	}
}

func (t *Table) setRecord(r Record) {
	key := recordKey(r)
	if before, ok := t.records[key]; ok {
		t.sum -= before.Digest()
	}
	t.records[key] = r
	t.sum += r.Digest()
	t.env.Changed()
}

func (t *Table) removeRecord(key Key) {
	if r, ok := t.records[key]; ok {
		t.sum -= r.Digest()
		delete(t.records, key)
	}
}

// A shovel that reads a stream has a position, which the state machine does not interpret. It is
// stored as a parameter with the shovel's vhost and name and without a component, a key that
// PutParameter refuses. It is not listed, raises no events, and is removed with
// the shovel's parameter.

const maxPositionBytes = 256

func (k Key) isPosition() bool { return k.Vhost != 0 && k.Component == "" }

// PutPosition stores the position of a shovel.
func (t *Table) PutPosition(c *command.PutShovelPosition) command.Result {
	key := Key{Vhost: c.Vhost, Name: strings.Clone(c.Name)}
	_, defined := t.values[Key{c.Vhost, Shovel, c.Name}]
	before, exists := t.values[key]
	switch {
	case !defined || !exists && !c.Create:
		return command.Refuse(command.NotFound, "shovel '%.255s' was deleted", c.Name)
	case len(c.Value) > maxPositionBytes:
		return command.Invalid("a shovel's position must be at most %d bytes long, not %d",
			maxPositionBytes, len(c.Value))
	case exists:
		t.sum -= key.digest(before)
	case len(t.values) >= Max && t.env.Level() < feature.ParameterShares:
		return command.Invalid("cannot store the position of shovel '%s': the cluster has reached "+
			"the limit of %d parameters; delete one first", c.Name, Max)
	}
	t.values[key] = strings.Clone(c.Value) // set would wake the watchers of parameters
	t.sum += key.digest(c.Value)
	return command.Result{Created: !exists}
}
