package command

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// Session identifies a client connection for the lifetime of the cluster, by the term of the
// leadership that accepted the connection and its number within that term.
type Session struct {
	Term   uint64
	Number uint64
}

func appendSession(b []byte, s Session) []byte {
	return wire.AppendUint(wire.AppendUint(b, s.Term), s.Number)
}

func (d *Decoder) session() Session { return Session{Term: d.Uint(), Number: d.Uint()} }

// OpenSession records a session. It has no effect if the session already has a record.
type OpenSession struct {
	Session Session
	Holder  string
}

func (OpenSession) opcode() Opcode { return OpOpenSession }

func (c OpenSession) appendTo(b []byte) []byte {
	return wire.AppendString(appendSession(wire.AppendArray(b, 3), c.Session), c.Holder)
}

func decodeOpenSession(d *Decoder) Command {
	d.ExpectArray(3)
	return &OpenSession{Session: d.session(), Holder: d.Str()}
}

// ClientGone ends a session and deletes its exclusive queues, its uploads and its record.
type ClientGone struct{ Session Session }

func (ClientGone) opcode() Opcode { return OpClientGone }

func (c ClientGone) appendTo(b []byte) []byte {
	return appendSession(wire.AppendArray(b, 2), c.Session)
}

func decodeClientGone(d *Decoder) Command {
	d.ExpectArray(2)
	return &ClientGone{Session: d.session()}
}

// MarkLate sets Late on all existing records of a holder. A holder is late once a leader has served
// clients without waiting for its sessions. The cost is proportional to the number of all records.
type MarkLate struct {
	Holder string
	Late   bool
}

func (MarkLate) opcode() Opcode { return OpMarkLate }

func (c MarkLate) appendTo(b []byte) []byte {
	return wire.AppendBool(wire.AppendString(wire.AppendArray(b, 2), c.Holder), c.Late)
}

func decodeMarkLate(d *Decoder) Command {
	d.ExpectArray(2)
	return &MarkLate{Holder: d.Str(), Late: d.Bool()}
}

// Step says that the Count commands of an entry from index Command on are a session's operations
// First, First+1, and so on.
type Step struct {
	Session        Session
	First          uint64
	Command, Count uint32
}

// A Step is encoded as stepFields numbers in at most maxStepBytes.
const (
	stepFields   = 5
	maxStepBytes = 3*9 + 2*5
)

// Steps is the last command of an entry and changes no state. Every node reports it in
// Applied.Steps, from which the member that holds a session learns the results of its operations. A
// Step that is empty or extends beyond the commands before Steps is ignored.
type Steps struct{ List []Step }

func (Steps) opcode() Opcode { return OpSteps }

func (c Steps) appendTo(b []byte) []byte {
	b = wire.AppendArray(b, stepFields*len(c.List))
	for _, step := range c.List {
		b = wire.AppendUint(appendSession(b, step.Session), step.First)
		b = wire.AppendUint(wire.AppendUint(b, uint64(step.Command)), uint64(step.Count))
	}
	return b
}

func decodeSteps(d *Decoder) Command {
	n := d.Array()
	if n%stepFields != 0 || n > uint64(d.Len()) {
		d.Fail()
		return nil
	}
	list := slices.Grow([]Step(nil), int(n/stepFields))
	for ; n > 0 && !d.Failed(); n -= stepFields {
		list = append(list, Step{Session: d.session(), First: d.Uint(), Command: d.Uint32(), Count: d.Uint32()})
	}
	return &Steps{List: list}
}
