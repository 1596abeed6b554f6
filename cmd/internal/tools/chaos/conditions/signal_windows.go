package conditions

import "syscall"

// TransferSignal is never delivered: Windows has no user-defined signals.
const TransferSignal = syscall.Signal(-1)
