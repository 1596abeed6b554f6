package vfs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestPace(t *testing.T) {
	for name, c := range map[string]struct {
		steps      int
		work, want time.Duration // of each step, and of all pauses
		behind     bool
	}{
		"three times as long":   {steps: 2, work: 5 * time.Millisecond, want: 30 * time.Millisecond},
		"short steps add up":    {steps: 9, work: 250 * time.Microsecond, want: 6 * time.Millisecond},
		"a pause is limited":    {steps: 1, work: time.Second, want: 100 * time.Millisecond},
		"no pause while behind": {steps: 2, work: 5 * time.Millisecond, behind: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, pace := time.Now(), vfs.NewPace(func() bool { return c.behind })
				for range c.steps {
					time.Sleep(c.work)
					pace.Step()
				}
				if got := time.Since(began) - time.Duration(c.steps)*c.work; got != c.want {
					t.Errorf("paused for %v, want %v", got, c.want)
				}
			})
		})
	}
}
