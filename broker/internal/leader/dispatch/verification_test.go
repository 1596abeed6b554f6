package dispatch

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestDeliveriesAndDrainsWithoutLeaseFollowAVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		outcomes := make(chan error)
		defer close(outcomes)
		finishVerification := func(err error) {
			outcomes <- err
			time.Sleep(2 * leaseRetry)
		}
		f.env.LeaseValid = func() bool { return false }
		f.env.Go(f.env.Verifier(func() error { return <-outcomes }))
		c := &Consumer{Link: ResumeLinkCredit(10, 0)}
		sink, err := f.join(NewWindow(new(sync.Mutex)), c)
		f.check(err)
		f.publish(1, nil)
		finishVerification(errors.New("no majority"))
		f.want(sink)
		finishVerification(nil)
		f.want(sink, 1)

		time.Sleep(verifiedFor)
		f.publish(1, nil)
		f.want(sink, 1)
		var drained atomic.Bool
		c.Drain(t.Context(), func() { drained.Store(true) })
		finishVerification(nil)
		f.want(sink, 1, 2)
		if drained.Load() {
			t.Fatal("a verification that began before the drain completed it")
		}
		finishVerification(nil)
		if !drained.Load() {
			t.Error("the drain is not complete")
		}
	})
}
