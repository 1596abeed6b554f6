package clientsession

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// spareSources is how many sources a session may gain, beyond doubling their number, before the
// unused ones are removed without delay.
const spareSources = 256

// Digest identifies a client by its secret, its login and its vhost.
type Digest [sha256.Size]byte

// DigestOf returns a client's Digest. A user or vhost that was created again gives another.
func DigestOf(secret []byte, id *auth.Identity, vhost uint64) Digest {
	text := fmt.Appendf(nil, "%x %d %d %t %q", secret, vhost, auth.StoredNumber(id), id.IsToken(), id.Name)
	if auth.ServiceUser(id) != nil {
		text = append(text, " service"...)
	}
	return sha256.Sum256(text)
}

// Env holds the dependencies of a Record.
type Env struct {
	Submissions *proposer.Queue // of the session, so that the record precedes its queues and its end
	Machine     *fsm.Machine
	NextStamp   func() link.Stamp
	// Unacked returns the queues from which the session has unacknowledged deliveries. It is called
	// with the Record's lock held.
	Unacked func() map[uint64]bool
}

// Record submits the commands for one session's replicated record. There is no record until the
// session needs one, and none below fsm.LevelClients. Safe for concurrent use.
type Record struct {
	ID     fsm.Session // of the record, which owns the session's exclusive queues; fixed
	Digest Digest      // fixed

	env Env

	mu       sync.Mutex
	needed   bool // the session has had an exclusive queue or a source
	written  bool // every source is submitted
	closed   bool
	sources  map[uint64]*Source // by queue
	limit    int                // number of sources at which the unused ones are removed
	position uint64             // of the last command that added or changed a source
}

// Source issues the tickets for the deliveries from one queue.
type Source struct {
	signer
	users atomic.Int32 // consumers, and calls of Use in progress

	state fsm.Source // guarded by the Record's mu
	used  bool       // since the last Trim; guarded by the Record's mu
}

// CountUsers adds n to the number of consumers and requests that use the source. It does nothing if s
// is nil.
func (s *Source) CountUsers(n int32) {
	if s != nil {
		s.users.Add(n)
	}
}

func newSource(state fsm.Source) *Source {
	state.Key = make([]byte, keyBytes)
	rand.Read(state.Key)
	return &Source{signer: newSigner(&state), state: state, used: true}
}

// NewRecord returns the Record of a session that has no sources yet.
func NewRecord(env Env, id fsm.Session, digest Digest) *Record {
	return &Record{ID: id, Digest: digest, env: env, sources: map[uint64]*Source{}, limit: spareSources}
}

// Create submits the record, unless it exists. Call it before declaring an exclusive queue.
func (r *Record) Create() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.needed = true
	r.create()
}

// CatchUp submits a record that the feature level did not allow when the session first needed it.
func (r *Record) CatchUp() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.create()
}

// create submits the whole record, if it is needed and the feature level allows that now.
func (r *Record) create() {
	if r.written || !r.needed || r.closed || r.env.Machine.FeatureLevel() < fsm.LevelClients {
		return
	}
	r.written = true
	r.put(r.Digest[:], nil, slices.Collect(maps.Values(r.sources))...)
}

// put submits sources. The command waits to share a log entry, unless done is set.
func (r *Record) put(verifier []byte, done proposer.Completer, sources ...*Source) {
	c := fsm.RecordClient{Session: r.ID, Verifier: verifier}
	for _, s := range sources {
		c.Put = append(c.Put, s.state)
	}
	submission := proposer.NewSubmission(c, done)
	submission.Lazy = done == nil
	_ = r.env.Submissions.Submit(context.Background(), false, submission) // fails only after the leadership has ended
	r.position = r.env.Submissions.Position()
}

// Use returns the source for a get or a new consumer, and counts the caller as a user. The first
// delivery must follow Await.
func (r *Record) Use(q *fsm.QueueInfo, consumer, exclusive bool) *Source {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, known := r.sources[q.Number]
	if !known {
		if len(r.sources) >= r.limit {
			r.trim(false)
		}
		s = newSource(fsm.Source{Queue: q.Number})
		r.sources[q.Number] = s
	}
	s.used, r.needed = true, true
	// The order of the consumers matters only if one of them is the active one.
	joins := s.users.Add(1) == 1 && consumer && (q.SingleActiveConsumer() || q.Stream())
	if !known || joins {
		stamp := r.env.NextStamp()
		s.state.Fence, s.state.Order = stamp.Fence, stamp.Number
	}
	changed := !known || joins || exclusive && !s.state.Exclusive
	s.state.Exclusive = s.state.Exclusive || exclusive
	if r.written && changed && !r.closed {
		r.put(nil, nil, s)
	}
	r.create()
	return s
}

// Await waits until the sources that Use has returned are in the replicated state.
func (r *Record) Await(ctx context.Context) error {
	r.mu.Lock()
	position := r.position
	r.mu.Unlock()
	r.env.Submissions.Flush()
	return r.env.Submissions.WaitFor(ctx, position)
}

// Continue takes over an earlier leadership's record, and returns its sources by queue, each with a
// new key. The caller must call Renew.
func (r *Record) Continue(former []fsm.Source) map[uint64]*Source {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.needed, r.written = true, true
	for _, s := range former {
		r.sources[s.Queue] = newSource(s)
	}
	r.limit += 2 * len(former)
	return maps.Clone(r.sources)
}

// Renew submits the keys from Continue, together with the deliveries that the session has kept, by
// queue. It calls applied once the command has taken effect.
func (r *Record) Renew(kept map[uint64][]fsm.KeptDelivery, applied func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for queue, s := range r.sources {
		s.state.Kept = slices.SortedFunc(slices.Values(kept[queue]), bySequence)
	}
	done := proposer.CompleterFunc(func(result fsm.Result) {
		if result.Code == fsm.OK { // otherwise the leadership has ended
			applied()
		}
	})
	r.put(nil, done, slices.Collect(maps.Values(r.sources))...)
}

// Trim removes the sources that have had no consumer, delivery or get since its previous call.
func (r *Record) Trim() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trim(true)
}

func (r *Record) trim(spareUsed bool) {
	var idle []uint64
	for queue, s := range r.sources {
		busy := s.users.Load() > 0
		if !busy && !(s.used && spareUsed) {
			idle = append(idle, queue)
		}
		s.used = busy
	}
	if len(idle) > 0 {
		unacked := r.env.Unacked()
		r.delete(slices.DeleteFunc(idle, func(queue uint64) bool { return unacked[queue] }))
	}
	r.limit = 2*len(r.sources) + spareSources
}

func (r *Record) delete(queues []uint64) {
	for _, queue := range queues {
		delete(r.sources, queue)
	}
	if r.written && len(queues) > 0 {
		r.env.Submissions.Post(fsm.RecordClient{Session: r.ID, Delete: queues})
	}
}

// Close removes all sources, so that no delivery can be resumed once the session's requeues have
// begun. It reports whether the session has a record, which the caller must then remove with
// ClientGone.
func (r *Record) Close() (recorded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.delete(slices.Collect(maps.Keys(r.sources)))
	return r.written
}
