package vfstest

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Call identifies one file system call of a run: the Nth call, counting from 1, of an operation on
// a file. Unlike a global call index, it is stable across runs regardless of goroutine scheduling.
type Call struct {
	Op   vfs.Op
	Name string
	Nth  int
}

func (c Call) String() string { return fmt.Sprintf("%s %s #%d", c.Op, c.Name, c.Nth) }

// Kind is the kind of fault to inject into a call.
type Kind int

const (
	Fails       Kind = iota // returns EIO; after a failed sync, a crash loses the data
	Short                   // a write stores half of its bytes and returns ENOSPC
	CrashBefore             // power loss before the call; unsynced data is lost
	CrashAfter              // power loss after the call; unsynced data is lost
	CrashTorn               // power loss during the call; some unsynced data survives
	Hangs                   // the call blocks until the process is killed
)

var kinds = [...]string{"fails", "is cut short", "meets a crash before it", "meets a crash after it", "is torn by a crash", "hangs"}

func (k Kind) String() string { return kinds[k] }

// Crash reports whether the fault is a power loss.
func (k Kind) Crash() bool { return k == CrashBefore || k == CrashAfter || k == CrashTorn }

// Kinds returns the faults that apply to the call.
func (c Call) Kinds() []Kind {
	switch c.Op {
	case vfs.OpRead, vfs.OpStat, vfs.OpReadDir, vfs.OpClose:
		return []Kind{Fails, Hangs} // a crash here has the same effect as one at the next modifying call
	case vfs.OpWrite:
		return []Kind{Fails, Short, CrashBefore, CrashAfter, CrashTorn, Hangs}
	}
	return []Kind{Fails, CrashBefore, CrashAfter, CrashTorn, Hangs}
}
