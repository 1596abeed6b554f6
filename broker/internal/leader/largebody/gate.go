package largebody

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/fsm"
)

const (
	// maxSessionUploads limits the uploads of one session that are open or refused.
	maxSessionUploads = fsm.MaxTransactionOperations
	// maxUploads is the state machine's limit on the open uploads of all sessions.
	maxUploads = 65_536
	// storedWaiter distinguishes the number of a queue from that of a session, as a waiter in a Pool.
	storedWaiter = 1 << 63
	// admissionRetry is the interval at which a waiting upload asks for memory.
	admissionRetry = 10 * time.Millisecond
	// finishTimeout is how long after a session's last part its open uploads may still be finishing.
	finishTimeout = 2 * time.Second
)

// Env holds what a Gate uses.
type Env struct {
	Machine           *fsm.Machine
	Flow              *flow.Controller
	Outgoing          *connio.Budget
	Budget, MaxMemory uint64          // as in flow.Watermarks
	Leadership        context.Context // ends with the leadership
	Go                func(func())    // starts a goroutine that the leadership waits for
}

// Gate admits uploads by their declared size, because every node holds an upload in memory
// until it is published and written to a message file. Safe for concurrent use.
//
// A session cannot finish one upload while it waits to begin another, since they share a socket or
// a transaction. The session with the oldest open uploads therefore never waits for other sessions.
// It passes that right on if it stalls.
type Gate struct {
	env   Env
	pool  *connio.Pool       // nil without a memory budget
	count *fairshare.Counter // of open uploads

	mu       sync.Mutex // also guards the uploads of every Account
	sessions []*Account // those with open uploads, oldest first
	applying int        // publishes of uploads above connio.MediumBody that are submitted but not applied
}

// NewGate returns the Gate of one leadership.
func NewGate(env Env) *Gate {
	g := &Gate{env: env, count: fairshare.NewCounter("unfinished uploads", maxUploads)}
	if env.Budget > 0 {
		// The rest of fsm.MaxUploadBytes is for the Pool's medium bodies and its reserves.
		const maxBytes = fsm.MaxUploadBytes / 4 * 3
		g.pool = connio.NewPool(func() int64 { return int64(min(CurrentLimits(env.Flow).share(largeShare), maxBytes)) },
			func() int64 { return int64(env.Flow.Backlog()) })
		g.pool.VhostOf = VhostOfQueue(env.Machine)
	}
	return g
}

// Owner describes the session of an Account.
type Owner struct {
	ID          fsm.Session
	Serial      uint64 // unique within the leadership
	Vhost       fsm.VhostInfo
	Operator    bool // is never evicted
	Submissions *proposer.Queue
	Waits       *waits.Account
	Ended       <-chan struct{}
	Evict       func(reason string) // ends the session
}

// Register prepares a session's Account. The Gate frees its uploads after Owner.Ended is closed.
func (g *Gate) Register(a *Account, o Owner) {
	a.gate, a.owner, a.share.Vhost = g, o, o.Vhost.Name
	if !o.Operator {
		a.share.Evict = o.Evict
	}
}

// Account tracks the memory of a session's partly received messages and open transactions.
type Account struct {
	Buffered atomic.Int64 // bytes in the front end

	gate  *Gate
	owner Owner
	share connio.Owner

	// Only EvictStalled uses these fields.
	used    uint64        // Buffered plus the bytes uploaded to the replicated state
	changed time.Duration // when used last showed progress, measured from the start of the leadership

	// The uploads that the session has begun, and has neither published nor dropped.
	open     map[uint64]reservation // by upload number
	refused  map[uint64]error
	bytes    int64     // sum of the sizes in open
	progress time.Time // when the session last sent a part or had to wait
	lastPart time.Time // when it last sent a part, or could not because of an alarm
}

// reservation is the memory of an open upload, in bytes. It is zero if the body is skipped (see Part).
type reservation struct {
	size    int64 // as declared
	charged int64 // to the pool
}

// Source tells how an upload is admitted.
type Source uint8

// The sources of uploads.
const (
	FromClient  Source = iota // waits for memory, and is refused if it can never fit
	Returnable                // like FromClient, but its node keeps a second copy
	FromStorage               // a stored message, which waits but is never refused
	InProgress                // has been admitted by another leader, if any, and cannot wait
)

// Admit reserves the memory for an upload. It does nothing for one that is open, and repeats
// the error for one that it has refused.
func (a *Account) Admit(ctx context.Context, upload, total uint64, source Source) error {
	g := a.gate
	if g.pool == nil {
		return nil
	}
	done, err := g.tryAdmit(ctx, a, upload, total, source)
	if done {
		return err
	}
	a.owner.Waits.Begin(waits.LargeMessages)
	defer a.owner.Waits.End(waits.LargeMessages)
	for ; !done; done, err = g.tryAdmit(ctx, a, upload, total, source) {
		select {
		case <-time.After(admissionRetry):
		case <-a.owner.Ended:
			return nil // the caller's submission will fail with the cause
		case <-ctx.Done():
		}
	}
	return err
}

// tryAdmit is one attempt of Admit. done is false if the upload must wait.
func (g *Gate) tryAdmit(ctx context.Context, a *Account, upload, total uint64, source Source) (done bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	a.progress = time.Now()
	if ctx.Err() != nil { // a cancelled upload may have been dropped already
		return true, ctx.Err()
	}
	if r, open := a.open[upload]; open {
		a.lastPart = a.progress
		if r.size > 0 && total > uint64(r.size) {
			err = failure.Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - upload %d was begun with a total of %d bytes, not %d",
				upload, r.size, total)
		}
		return true, err
	}
	if g.env.Flow.Blocked() { // an alarm is not the session's fault
		a.lastPart = a.progress
	}
	limits := CurrentLimits(g.env.Flow)
	if (source == FromClient || source == Returnable) && a.mustFinishOthers(limits, upload, total) {
		return false, nil
	}
	if err := a.check(limits, upload, total, source); err != nil {
		return true, err
	}
	g.releaseEnded()
	size := int64(total)
	if source != FromStorage && g.env.Machine.RefusesUpload(a.owner.Vhost.Number, total) {
		size = 0
	}
	if source == FromStorage {
		g.count.Add(a.tenant(), 1)
	} else if err := g.count.Take(a.tenant()); err != nil {
		return true, a.refuse(upload, failure.Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - %v; finish some first", err))
	}
	charged := size
	if source == Returnable && size > connio.MediumBody { // a smaller one would change its size class
		charged *= 2
	}
	if !g.acquire(a, charged, source) {
		g.count.Add(a.tenant(), -1)
		return false, nil
	}
	if a.open == nil {
		a.open, g.sessions = map[uint64]reservation{}, append(g.sessions, a)
	}
	a.open[upload], a.bytes, a.lastPart = reservation{size, charged}, a.bytes+size, a.progress
	return true, nil
}

// acquire charges an upload to the pool, unless it must wait. The caller holds mu.
func (g *Gate) acquire(a *Account, size int64, source Source) bool {
	if size > 0 && source != InProgress {
		if g.pool.TryAcquireFor(&a.share, a.owner.Serial, size) {
			return true
		}
		if g.oldest() != a || size > connio.MediumBody && (g.applying > 0 || g.env.Flow.Backlog() > 0) {
			return false
		}
	}
	g.pool.AcquireFor(&a.share, size)
	return true
}

// oldest returns the first of the sessions that holds memory, or nil. The caller holds mu.
func (g *Gate) oldest() *Account {
	if i := slices.IndexFunc(g.sessions, func(a *Account) bool { return a.bytes > 0 }); i >= 0 {
		return g.sessions[i]
	}
	return nil
}

func (a *Account) tenant() fairshare.Tenant { return fairshare.TenantOf(a.owner.Vhost.Name, "") }

// Shortages describes the uploads and the large deliveries that wait or were refused.
func (g *Gate) Shortages() []string {
	return slices.Concat(g.pool.Shortages("uploads of large messages"), g.env.Outgoing.Large.Shortages("large deliveries"),
		g.count.Shortages())
}

// mustFinishOthers reports whether an upload would fit without the session's open ones, and those are
// making progress. Channels submit independently, so a message can begin here before one that
// preceded it on the socket has ended.
func (a *Account) mustFinishOthers(limits Limits, upload, total uint64) bool {
	return time.Since(a.lastPart) < finishTimeout && a.refused[upload] == nil &&
		limits.CheckBody(total) == nil && limits.checkUploads(uint64(a.bytes)+total) != nil
}

// check returns why an upload is refused, and remembers that for its later parts and its publish.
func (a *Account) check(limits Limits, upload, total uint64, source Source) error {
	if err := a.refused[upload]; err != nil || source == FromStorage {
		return err
	}
	if len(a.open)+len(a.refused) >= maxSessionUploads {
		return failure.Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - a connection may have at most %d unfinished uploads", maxSessionUploads)
	}
	err := limits.CheckBody(total)
	if err == nil {
		err = limits.checkUploads(uint64(a.bytes) + total)
	}
	return a.refuse(upload, err)
}

// refuse remembers and returns err, which may be nil.
func (a *Account) refuse(upload uint64, err error) error {
	if err != nil {
		if a.refused == nil {
			a.refused = map[uint64]error{}
		}
		a.refused[upload] = err
	}
	return err
}

// Refusal returns why an upload was refused, or nil. It forgets the refusal.
func (a *Account) Refusal(upload uint64) error {
	g := a.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	err := a.refused[upload]
	delete(a.refused, upload)
	return err
}

// Unfinished returns the uploads that are open or refused.
func (a *Account) Unfinished() []uint64 {
	a.gate.mu.Lock()
	defer a.gate.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(a.open)), maps.Keys(a.refused))
}

// Finish ends uploads whose publish or removal has been submitted. Their memory stays reserved
// until that is applied; from then on, the nodes report it as their backlog.
func (a *Account) Finish(uploads ...uint64) {
	g := a.gate
	var ended []reservation
	huge := 0
	g.mu.Lock()
	for _, upload := range uploads {
		if r, open := a.open[upload]; open {
			ended, a.bytes = append(ended, r), a.bytes-r.size
			if r.size > connio.MediumBody {
				huge = 1
			}
		}
		delete(a.open, upload)
		delete(a.refused, upload)
	}
	if len(ended) == 0 {
		g.mu.Unlock()
		return
	}
	g.applying += huge
	if len(a.open) == 0 {
		a.open, g.sessions = nil, slices.DeleteFunc(g.sessions, func(other *Account) bool { return other == a })
	}
	g.mu.Unlock()
	position := a.owner.Submissions.Position()
	g.env.Go(func() {
		_ = a.owner.Submissions.WaitFor(g.env.Leadership, position) // fails only after the leadership has ended
		for _, r := range ended {
			if r.size > connio.MediumBody {
				g.env.Flow.ExpectBacklog(r.size)
			}
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		g.applying -= huge
		g.count.Add(a.tenant(), -len(ended))
		for _, r := range ended {
			g.pool.ReleaseFor(&a.share, r.charged)
		}
	})
}

// releaseEnded frees the uploads of the sessions that have ended. The caller holds mu.
func (g *Gate) releaseEnded() {
	g.sessions = slices.DeleteFunc(g.sessions, func(a *Account) bool {
		select {
		case <-a.owner.Ended:
		default:
			return false
		}
		for _, r := range a.open {
			g.pool.ReleaseFor(&a.share, r.charged)
		}
		g.count.Add(a.tenant(), -len(a.open))
		a.open, a.bytes = nil, 0
		return true
	})
}

// ReserveStored reserves the memory to read a stored message of a queue and to upload it again. It
// does not wait. If ok is true, the caller calls release once its command is applied.
func (g *Gate) ReserveStored(queue uint64, bytes int) (release func(), ok bool) {
	outgoing, key := g.env.Outgoing, storedWaiter|queue
	if !outgoing.ReserveFor(key, bytes) {
		return nil, false
	}
	if !g.pool.TryAcquire(key, int64(bytes)) {
		outgoing.Release(bytes)
		return nil, false
	}
	return func() {
		g.pool.Release(int64(bytes))
		outgoing.Release(bytes)
	}, true
}
