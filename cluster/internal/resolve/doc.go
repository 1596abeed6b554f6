// Package resolve resolves the host names of nodes, and remembers their addresses for the times
// when DNS fails or does not answer.
//
// Every use of a name starts a lookup, so a name that moves is followed at once. Each name has at
// most one lookup in flight, on a goroutine from Options.Spawn. A remembered address may belong to
// another node by now; the handshake on the Raft port detects that.
package resolve
