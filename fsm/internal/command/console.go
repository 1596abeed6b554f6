package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// PutConsoleKey stores the secret that authenticates the console's sessions, unless there is one.
type PutConsoleKey struct{ Key string }

func (PutConsoleKey) opcode() Opcode { return OpPutConsoleKey }

func (c PutConsoleKey) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendArray(b, 1), c.Key)
}

func decodePutConsoleKey(d *Decoder) Command {
	d.ExpectArray(1)
	return &PutConsoleKey{Key: d.Str()}
}

// LogOut ends a session of the console. Repeating it changes nothing.
type LogOut struct {
	Session, User uint64 // digests of the session's ID and of the user's name
	// Now and Until, after which the session has expired, are Unix seconds. Sessions expire by the
	// nodes' wall clocks, which the cluster's clock need not follow.
	Now, Until int64
}

func (LogOut) opcode() Opcode { return OpLogOut }

func (c LogOut) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 4), c.Session), c.User)
	return wire.AppendUint(wire.AppendUint(b, uint64(c.Now)), uint64(c.Until))
}

func decodeLogOut(d *Decoder) Command {
	d.ExpectArray(4)
	return &LogOut{Session: d.Uint(), User: d.Uint(), Now: int64(d.Uint()), Until: int64(d.Uint())}
}
