package latency

import (
	"context"
	"io"
	"math"
	"time"
)

const (
	// Round is the duration of one measurement.
	Round = 2 * time.Second
	// pingInterval yields enough round trips in a Round to see a loss of a few percent.
	pingInterval = 20 * time.Millisecond
	// sampleInterval is about that of heartbeats. It is no multiple of the period of a CPU limit.
	sampleInterval = 70 * time.Millisecond
)

// Meter averages durations by their root mean square. A plain mean would understate packet loss,
// because a retransmission also delays all that is sent behind it. The zero value is empty.
type Meter struct {
	count   int
	squares float64
}

// Add records one duration.
func (m *Meter) Add(d time.Duration) {
	m.count++
	m.squares += float64(d) * float64(d)
}

// Average returns false if the meter is empty.
func (m Meter) Average() (time.Duration, bool) {
	return time.Duration(math.Sqrt(m.squares / float64(max(m.count, 1)))), m.count > 0
}

// Echo answers Ping until the connection fails.
func Echo(peer io.ReadWriter) {
	for b := []byte{0}; ; {
		if _, err := io.ReadFull(peer, b); err != nil {
			return
		}
		if _, err := peer.Write(b); err != nil {
			return
		}
	}
}

// Ping times round trips to a peer that runs Echo, until ctx ends. It closes the connection.
func Ping(ctx context.Context, peer io.ReadWriteCloser) (m Meter) {
	defer peer.Close()
	defer context.AfterFunc(ctx, func() { _ = peer.Close() })()
	for b := []byte{0}; ; {
		sent := time.Now()
		_, err := peer.Write(b)
		if err == nil {
			_, err = io.ReadFull(peer, b)
		}
		if err != nil && (ctx.Err() == nil || m.count == 0) {
			return Meter{}
		}
		m.Add(time.Since(sent)) // a lower bound if ctx has ended
		select {
		case <-time.After(pingInterval):
		case <-ctx.Done():
			return m
		}
	}
}

// SampleRound waits for a Round, or until ctx ends. It returns by how much this process's timers were
// late, and whether hasLease mostly returned false.
func SampleRound(ctx context.Context, hasLease func() bool) (cpuWait time.Duration, leaseless bool) {
	var late Meter
	missing := 0
	for began := time.Now(); time.Since(began) < Round; {
		due := time.Now().Add(sampleInterval)
		select {
		case <-time.After(sampleInterval):
		case <-ctx.Done():
			return 0, false
		}
		late.Add(time.Since(due))
		if !hasLease() {
			missing++
		}
	}
	cpuWait, _ = late.Average()
	return cpuWait, 2*missing > late.count
}
