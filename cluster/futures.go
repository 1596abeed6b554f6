package cluster

import (
	"reflect"

	"github.com/hashicorp/raft"
)

// resolveOnShutdown makes a Raft future return when end is closed. Raft leaves some futures
// unanswered at shutdown, which would block their callers forever. Every future has a ShutdownCh
// field for this purpose, but Raft sets it only on some. Call this before waiting on the future.
func resolveOnShutdown(f raft.Future, end chan struct{}) {
	if v := reflect.Indirect(reflect.ValueOf(f)); v.Kind() == reflect.Struct {
		if field := v.FieldByName("ShutdownCh"); field.CanSet() {
			field.Set(reflect.ValueOf(end))
		}
	}
}
