package amqpcheck

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestDrainingTimesOutOnlyWithoutProgress(t *testing.T) {
	const backlog = 5
	for _, acknowledged := range []int{0, backlog - 1, backlog} {
		synctest.Test(t, func(t *testing.T) {
			w := New(Config{Patience: 2 * time.Second})
			defer w.Stop()
			for i := range backlog {
				m := &message{id: fmt.Sprint(i), queue: inputQueue, enqueued: true}
				w.ledger.publishing(m)
				if i < acknowledged {
					time.AfterFunc(time.Duration(i+1)*time.Second, func() { w.ledger.acknowledging(&claim{message: m}) })
				}
			}
			if problem := w.awaitDrained(); (problem == "") != (acknowledged == backlog) {
				t.Errorf("%d of %d acknowledged: the problem is %q", acknowledged, backlog, problem)
			}
		})
	}
}
