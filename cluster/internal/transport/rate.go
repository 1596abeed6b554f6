package transport

import (
	"context"
	"io"
	"sync"
	"time"
)

// readsPerSecond is the number of reads into which one second's worth of bytes is split, which
// keeps each wait short.
const readsPerSecond = 16

// rateLimiter limits the combined throughput of its readers. It is safe for concurrent use.
type rateLimiter struct {
	bytesPerSecond int64 // 0 means no limit

	mu   sync.Mutex // guards next
	next time.Time  // when the next read may proceed
}

// reader returns a rate-limited view of src. A waiting Read fails when ctx ends.
func (r *rateLimiter) reader(ctx context.Context, src io.Reader) io.Reader {
	if r.bytesPerSecond == 0 {
		return src
	}
	return &limitedReader{src, r, ctx}
}

// wait reserves n bytes of the budget and blocks until they may be sent.
func (r *rateLimiter) wait(ctx context.Context, n int) error {
	r.mu.Lock()
	if now := time.Now(); r.next.Before(now) {
		r.next = now
	}
	wait := time.Until(r.next)
	r.next = r.next.Add(time.Duration(float64(n) / float64(r.bytesPerSecond) * float64(time.Second)))
	r.mu.Unlock()
	if wait <= 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

type limitedReader struct {
	io.Reader
	rate *rateLimiter
	ctx  context.Context // ends when the node closes
}

func (r *limitedReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b[:min(int64(len(b)), r.rate.bytesPerSecond/readsPerSecond)])
	if n > 0 {
		if ctxErr := r.rate.wait(r.ctx, n); ctxErr != nil {
			return 0, ctxErr
		}
	}
	return n, err
}
