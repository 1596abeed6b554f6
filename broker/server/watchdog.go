package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// The watchdog ends the process if a write to the Raft log or the stable store exceeds the disk
// timeout (rule 19). Snapshots and message files get a longer timeout, because their writes are
// large and no confirm waits for them.
const (
	fileTimeoutFactor  = 15 // as a multiple of an explicit disk timeout
	defaultFileTimeout = 3 * cluster.DefaultDiskTimeout
)

// fileTimeout returns the time limit for an operation on any file other than the Raft log and the
// stable store.
func fileTimeout(diskTimeout time.Duration) time.Duration {
	return cmp.Or(fileTimeoutFactor*diskTimeout, defaultFileTimeout)
}

// Shutdown timeouts, which keep a hung operation from delaying the exit of the process.
const (
	exitGrace        = 5 * time.Second
	nodeCloseTimeout = 4 * time.Second // minimum time allowed for closing the Raft node, even if clients were slow
	failureTimeout   = 2 * time.Second // time allowed for the whole shutdown after a failure
)

// openWatched opens the node's components while watching for hung disk operations. If the disk
// hangs, it returns an error while opening continues in the background, and the caller is expected
// to exit.
func (s *Server) openWatched() error {
	s.watch = vfs.NewWatch(s.config.Cluster.Files, fileTimeout(s.config.Cluster.DiskTimeout))
	opened := make(chan error, 1)
	go func() { opened <- s.open() }()
	select {
	case err := <-opened:
		if err != nil {
			s.watch.Stop()
		}
		return s.explainPermission(s.explainFullDisk(err))
	case <-s.watch.Hung():
	}
	go func() {
		if <-opened == nil {
			_ = s.shutdown(s.watch.Err(), func() {}, func() {}, new(sync.WaitGroup))
		}
		s.watch.Stop()
	}()
	return &exitError{ExitDisk, s.watch.Err()}
}

// stopWithTimeout runs shutdown but stops waiting after a timeout, since a hung disk operation can
// block it forever. In that case the data directory stays locked until the process exits.
func (s *Server) stopWithTimeout(cause error, shutdown func(error) error) error {
	timeout := s.config.CloseWithin + exitGrace
	if cause != nil {
		timeout = failureTimeout
	}
	done := make(chan error, 1)
	go func() {
		err := shutdown(cause)
		s.watch.Stop()
		done <- err
	}()
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case err := <-done:
		if cause != nil && errors.Is(err, context.Canceled) { // a failed node does not wait for its components
			return cause
		}
		return errors.Join(cause, err)
	case <-timer.C:
	}
	if err := s.watch.Err(); cause == nil && err != nil {
		cause = &exitError{ExitDisk, err}
	}
	return errors.Join(cause, fmt.Errorf("shutdown timed out after %v; the remaining work ends when the process exits", timeout))
}

// exitNow terminates the process after an unrecoverable read error in the state machine. An orderly
// shutdown is impossible, because the failing goroutine holds the state machine's lock.
func (s *Server) exitNow(err error) {
	s.log.Error("unrecoverable disk error; exiting", "error", err)
	os.Exit(ExitDisk)
}
