package server

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestExitStatusOfAStateMachineFailureFollowsItsCause(t *testing.T) {
	for cause, want := range map[error]int{syscall.ENOSPC: ExitDisk, syscall.EIO: ExitDisk, fsm.ErrEntry: ExitState} {
		s := &Server{node: new(cluster.Node), watch: new(vfs.Watch), fatal: make(chan error, 1)}
		s.stateFailed(fmt.Errorf("the last restore failed: %w", cause))
		if got := ExitCode(s.wait(t.Context())); got != want {
			t.Errorf("%v: got exit status %d, want %d", cause, got, want)
		}
	}
}

// The last line that a failed node prints must name the cause.
func TestFailureIsNotFollowedByTheCancelledShutdown(t *testing.T) {
	s := &Server{watch: vfs.NewWatch(vfs.OS{}, time.Minute)}
	err := s.stopWithTimeout(syscall.EIO, func(error) error { return fmt.Errorf("stopping the node: %w", context.Canceled) })
	if got, want := err.Error(), syscall.EIO.Error(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A node whose disk hangs while it opens is shut down without having run.
func TestShovelsStopWithoutAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fails if a call blocks
		s := new(shovels)
		s.stop(t.Context(), false)
		s.wait()
	})
}
