package broker

import (
	"bytes"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// Nothing frees the memory of a large message until its last part is applied, so a restore that
// waited for the alarm that this memory raises would never continue.
func TestRestoreCompletesALargeMessageDuringAnAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body := strings.Repeat("b", 900<<10)
		export := exportWithMessages(t, body)
		var holding atomic.Pointer[testNode]
		used := func() uint64 {
			if a := holding.Load(); a != nil && a.machine.Taken() == 0 {
				return 2 << 20
			}
			return 0
		}
		a := startTarget(t, Config{Watermarks: Watermarks{MemoryUsed: used, MaxMemory: 1 << 20}})
		upload, result := a.beginRestore(t.Context(), export[:len(export)-1])
		holding.Store(a)
		eventually(t, "the memory alarm", a.broker.Blocked)
		_, err := io.Copy(upload, bytes.NewReader(export[len(export)-1:]))
		check(t, err)
		upload.Close()
		check(t, <-result)
		w := a.connect()
		w.consume(w.channel(1), Consumer{Queue: "q"})
		w.next("", body)
	})
}
