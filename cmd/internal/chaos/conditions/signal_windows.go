package conditions

import "syscall"

// HandOverNow is never delivered: Windows has no user-defined signals.
const HandOverNow = syscall.Signal(-1)
