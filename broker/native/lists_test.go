package native_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

func TestLaterPagesContinueTheListOfTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, ch := dial(t, startInMemory(t))
		for _, name := range []string{"q1", "q2", "q3", "q4", "q5", "r"} {
			declare(t, ch, client.Queue{Name: name})
		}
		expect := func(filter string, page uint32, want string) {
			t.Helper()
			total, raw, err := conn.ListPage(t.Context(), native.ListQueues, filter, page, 2)
			ok(t, err)
			got := fmt.Sprint(total, ":")
			for _, q := range must[[]native.QueueRow](t)(native.DecodeRows[native.QueueRow](raw)) {
				got += fmt.Sprintf(" %s=%d", q.Name, q.Messages)
			}
			if got != want {
				t.Errorf("page %d of %q is %q, want %q", page, filter, got, want)
			}
		}
		expect("q", 1, "5: q1=0 q2=0")
		expect("", 1, "6: q1=0 q2=0")
		declare(t, ch, client.Queue{Name: "q0"})
		publish(t, ch, "q3", "m")
		expect("q", 2, "5: q3=1 q4=0")
		expect("", 2, "6: q3=1 q4=0")
		expect("q", 2, "6: q2=0 q3=1") // a repeated page starts from the current state
		expect("q", 3, "6: q4=0 q5=0") // and is the one that continues
		<-time.After(11 * time.Second)
		expect("", 3, "7: q4=0 q5=0")
		expect("", 1<<32-1, "7:")
	})
}

func TestAListOfLargeRowsIsReadInSmallerPages(t *testing.T) {
	const bindings = 600
	conn, ch := dial(t, start(t))
	declare(t, ch, client.Queue{Name: "q"})
	arguments := map[string]any{"padding": strings.Repeat("x", native.DefaultFrameMax/bindings)}
	var binding sync.WaitGroup
	for i := range bindings {
		binding.Go(func() {
			if err := ch.Bind(t.Context(), "amq.direct", "q", fmt.Sprint(i), arguments); err != nil {
				t.Error(err)
			}
		})
	}
	binding.Wait()
	if rows, err := conn.Bindings(t.Context(), ""); len(rows) != bindings {
		t.Errorf("got %d bindings and the error %v, want %d", len(rows), err, bindings)
	}
}
