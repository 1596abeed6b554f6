package systemd

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

const (
	startPollInterval = 100 * time.Millisecond
	pollInterval      = 2 * time.Second // after the start has completed
	checkTimeout      = 2 * time.Second

	// While the start is incomplete, its timeout is set to startExtension every extendInterval.
	startExtension = time.Minute
	extendInterval = 5 * time.Second

	// A node that is not ready completes its start anyway: after peerWait if it depends on nodes that
	// may not have been started yet, and otherwise after readyWait without progress.
	peerWait  = 5 * time.Second
	readyWait = time.Minute
)

// State is the state of a node at one moment.
type State struct {
	Status     string // shown by systemctl status
	Ready      bool
	Loading    bool // the node is making progress with its own data, which may take any time
	NeedsPeers bool // the node cannot become ready until other nodes run
}

// Service reports the state of one node.
type Service struct {
	Send        func(message string) error
	State       func(context.Context) State // must return when its context ends
	StopTimeout time.Duration               // the longest time that the node needs to stop
	Logger      *slog.Logger
}

// Start reports in the background until ctx ends, which means that the node is stopping, or until
// stop is called.
func (s Service) Start(ctx context.Context) (stop func()) {
	reporting, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() {
		r := reporter{Service: s}
		r.run(reporting)
		if ctx.Err() != nil {
			r.send("STOPPING=1\n" + statusLine("stopping") + extendLine(s.StopTimeout))
		}
	})
	return func() {
		cancel()
		work.Wait()
	}
}

// reporter holds what systemd has been told.
type reporter struct {
	Service
	started    bool
	status     string
	extended   time.Time
	progressed time.Time // when the node was last loading
	sawPeers   time.Time // when the node last did not need other nodes
	failedLog  ratelog.Limiter
}

func (r *reporter) run(ctx context.Context) {
	r.progressed, r.sawPeers = time.Now(), time.Now()
	for {
		check, cancel := context.WithTimeout(ctx, checkTimeout)
		state := r.State(check)
		cancel()
		if ctx.Err() != nil {
			return
		}
		r.report(state)
		wait := startPollInterval
		if r.started {
			wait = pollInterval
		}
		if !poll.Sleep(ctx, wait) {
			return
		}
	}
}

// report sends what has changed. After a failure, the next call sends it again.
func (r *reporter) report(s State) {
	now := time.Now()
	if s.Loading {
		r.progressed = now
	}
	if !s.NeedsPeers {
		r.sawPeers = now
	}
	complete := s.Ready || now.Sub(r.sawPeers) >= peerWait || now.Sub(r.progressed) >= readyWait
	message := ""
	if s.Status != r.status {
		message = statusLine(s.Status)
	}
	switch {
	case r.started:
	case complete:
		message += "READY=1\n"
	case now.Sub(r.extended) >= extendInterval:
		message, r.extended = message+extendLine(startExtension), now
	}
	if message != "" && r.send(message) {
		r.status, r.started = s.Status, r.started || complete
	}
}

func (r *reporter) send(message string) bool {
	err := r.Send(message)
	if err != nil {
		r.failedLog.Warn(r.Logger, "failed to notify systemd", "error", err)
	}
	return err == nil
}

func extendLine(d time.Duration) string {
	return fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d\n", d.Microseconds())
}
