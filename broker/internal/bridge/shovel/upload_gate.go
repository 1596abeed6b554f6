package shovel

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
)

const (
	// maxDiskWait keeps clients that publish as fast as the disk writes from stopping the shovels.
	maxDiskWait = 5 * time.Second
	// maxUploadCharge keeps an upload that waits for a rate limit from delaying the others.
	maxUploadCharge = 2 * time.Second
)

// uploadGate keeps many shovels from uploading medium bodies faster than the disk writes them, which
// would block all publishers. The broker does that itself for larger bodies. Safe for concurrent use.
type uploadGate struct {
	unwritten func() uint64 // see Config
	limit     int64         // on unwritten and inFlight together, in bytes; 0 for none
	inFlight  atomic.Int64
}

// wait returns when a body may be published, or ctx has ended. Call done after the publish.
func (g *uploadGate) wait(ctx context.Context, body int64) (done func()) {
	if g.limit == 0 || body <= connio.LargeBody || body > connio.MediumBody {
		return func() {}
	}
	began := time.Now()
	for g.inFlight.Add(body)-body+int64(g.unwritten()) >= g.limit && ctx.Err() == nil && time.Since(began) < maxDiskWait {
		g.inFlight.Add(-body)
		_ = sleep(ctx, connio.ReserveRetry)
	}
	done = sync.OnceFunc(func() { g.inFlight.Add(-body) })
	time.AfterFunc(maxUploadCharge, done)
	return done
}
