package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

// MaxClients is the maximum number of clients for Connect.
const MaxClients = 100_000

// retryPause is how long a client of Connect waits after a failed attempt.
const retryPause = 100 * time.Millisecond

// Connector opens idle connections.
type Connector interface {
	// Connect makes one attempt to open a connection with a channel, through the node with the given
	// index modulo the number of nodes. The error wraps errRefused if the login may be wrong.
	Connect(ctx context.Context, name string, node int) (disconnect func(), err error)
}

var errRefused = errors.New("cannot log in")

// ConnectOptions configures Connect.
type ConnectOptions struct {
	Clients   int
	Timeout   time.Duration // limit for the time in which no client connects
	Connector Connector
	Servers   []int // IDs of the processes whose resource usage is measured; may be nil
}

// ConnectResult holds the measurements of Connect. Times count from the common start.
type ConnectResult struct {
	Clients    int         `json:"clients"`
	OpenMS     Percentiles `json:"open_ms"` // Max is the time until all clients were connected
	Retries    int         `json:"retries"` // failed attempts
	FirstError string      `json:"first_error,omitempty"`

	// The servers' CPU time and final memory use are zero if the processes cannot be observed.
	ServerCPUMS       float64 `json:"server_cpu_ms,omitempty"`
	ServerResidentMiB float64 `json:"server_resident_mib,omitempty"`
}

// Connect connects all clients at once, spread over the nodes, and measures the time until each has
// an open channel. A client whose attempt fails tries the next node. All clients have disconnected
// when Connect returns.
func Connect(ctx context.Context, o ConnectOptions) (ConnectResult, error) {
	if o.Clients < 1 || o.Clients > MaxClients {
		return ConnectResult{}, fmt.Errorf("there must be 1 to %d clients", MaxClients)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s := &connectRun{o: o, abort: cancel, opened: newHistogram()}
	s.stalled = time.AfterFunc(o.Timeout, s.giveUp)
	defer s.stalled.Stop()

	start, measured := make(chan struct{}), make(chan struct{})
	var connecting, clients sync.WaitGroup
	connecting.Add(o.Clients)
	for i := range o.Clients {
		clients.Go(func() {
			<-start
			disconnect := s.connect(ctx, i)
			connecting.Done()
			if disconnect != nil {
				<-measured
				disconnect()
			}
		})
	}
	before, errBefore := usage.Of(o.Servers)
	s.begin = time.Now()
	close(start)
	connecting.Wait()
	after, errAfter := usage.Of(o.Servers)
	close(measured)
	clients.Wait()

	if s.opened.TotalCount() < int64(o.Clients) {
		return ConnectResult{}, context.Cause(ctx)
	}
	result := ConnectResult{Clients: o.Clients, OpenMS: percentiles(s.opened), Retries: s.retries}
	if s.firstErr != nil {
		result.FirstError = s.firstErr.Error()
	}
	if errBefore == nil && errAfter == nil {
		result.ServerCPUMS = float64(after.CPU-before.CPU) / float64(time.Millisecond)
		result.ServerResidentMiB = float64(after.Resident) / (1 << 20)
	}
	return result, nil
}

// connectRun holds the state of one call to Connect.
type connectRun struct {
	o       ConnectOptions
	begin   time.Time
	abort   context.CancelCauseFunc
	stalled *time.Timer // calls giveUp; reset whenever a client connects

	mu       sync.Mutex // guards the fields below
	opened   *hdrhistogram.Histogram
	retries  int
	refusals int // retries whose error wraps errRefused
	firstErr error
}

// connect connects one client. It returns nil if ctx is cancelled first.
func (s *connectRun) connect(ctx context.Context, index int) (disconnect func()) {
	name := fmt.Sprintf("warren bench client %d", index+1)
	for node := index; ctx.Err() == nil; node++ {
		disconnect, err := s.o.Connector.Connect(ctx, name, node)
		if err == nil {
			s.succeeded(time.Since(s.begin))
			return disconnect
		}
		if ctx.Err() == nil {
			s.failed(err)
		}
		poll.Sleep(ctx, retryPause)
	}
	return nil
}

func (s *connectRun) succeeded(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stalled.Reset(s.o.Timeout)
	_ = s.opened.RecordValue(min(took.Microseconds(), s.opened.HighestTrackableValue()))
}

// failed records a failed attempt. Refusals end the run only after two for each client and no
// success, because amqp091-go reports any failure during the login as a wrong password.
func (s *connectRun) failed(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retries++
	if s.firstErr == nil {
		s.firstErr = err
	}
	if !errors.Is(err, errRefused) {
		return
	}
	s.refusals++
	if s.refusals >= 2*s.o.Clients && s.opened.TotalCount() == 0 {
		s.abort(err)
	}
}

func (s *connectRun) giveUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := fmt.Errorf("%d of %d clients connected, and then none for %v", s.opened.TotalCount(),
		s.o.Clients, s.o.Timeout)
	if s.firstErr != nil {
		err = fmt.Errorf("%w; first error: %v", err, s.firstErr)
	}
	s.abort(err)
}
