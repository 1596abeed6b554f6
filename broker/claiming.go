package broker

import (
	"context"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/internal/proposer"
	"github.com/warrenmq/warren/fsm"
)

// claimState is the part of a Dispatcher that serves a queue with a length limit (rule 3). The
// limit is enforced in apply and counts only unclaimed messages, so the dispatcher keeps one claim
// in the log for each delivery that its consumers have credit for, and delivers only claimed
// messages. A claim takes a ready message, or else the next one to arrive. Bodies are not read
// until delivery. Guarded by the dispatcher's mu.
type claimState struct {
	credit creditPool
	sole   *consumer // the single active consumer, whose credit alone counts

	reserved int        // claims not yet used for a delivery, if all commands in flight succeed
	open     *openClaim // the last command submitted, if it only adds claims
	adding   int        // commands in flight that add claims
	removing int        // commands in flight that remove claims
	purging  int        // purges in progress, during which claims are not balanced
	urgent   int        // unclaimed messages that the last read would not pass for a lower priority
	blocked  bool       // the last read stopped at an unclaimed message

	// Messages below floor may have been requeued, unclaimed, as the limit was set. Until that is
	// applied they must not take a claim, which the requeue would remove.
	floor uint64

	releasing runSet   // messages whose release is in flight
	forGets   runSet   // messages being claimed for gets
	expired   []uint64 // read and found expired; see expireRead
	expiring  int      // such messages whose removal is in flight

	unackedSizes map[uint64]int // body sizes of the unacknowledged messages
	unackedBytes int            // their sum
}

const (
	// maxClaims bounds the undelivered messages that prefetch counts exempt from a queue's limit.
	maxClaims = 1 << 18
	// Consumers without a prefetch count may fall behind by UnboundedClaims messages or
	// UnboundedClaimBytes bytes before the length limit applies. The count is large enough for the
	// largest transaction.
	unboundedClaims     = fsm.MaxTransactionOperations * 5 / 4
	unboundedClaimBytes = 16 << 20
)

func newClaimState() *claimState { return &claimState{unackedSizes: map[uint64]int{}} }

// trackSize records the size of a delivered message until untrackSize is called.
func (k *claimState) trackSize(sequence uint64, size int) {
	k.unackedSizes[sequence] = size
	k.unackedBytes += size
}

func (k *claimState) untrackSize(sequence uint64) {
	k.unackedBytes -= k.unackedSizes[sequence]
	delete(k.unackedSizes, sequence)
}

// countCredit includes a new consumer in the credit of a limited queue. The caller holds mu.
func (v *view) countCredit(c *consumer) {
	if v.claims != nil && !v.single {
		c.joinPool(&v.claims.credit)
	}
}

// capacity returns the number of claims needed for consumers with a prefetch count and for those
// without. A full socket does not reduce credit. The caller holds mu.
func (v *view) capacity() (bounded, unbounded int) {
	k := v.claims
	if v.single {
		if next := v.nextActive(); next != k.sole {
			if k.sole != nil {
				k.sole.leavePool()
			}
			if k.sole = next; next != nil {
				next.joinPool(&k.credit)
			}
		}
	}
	credit := k.credit.bounded.Load()
	if v.consumers.n > 0 { // a requeue in flight frees the credit for its own redelivery
		credit += int64(v.requeuing.n)
	}
	bounded = int(min(credit, maxClaims))
	if k.credit.unbounded.Load() == 0 {
		return bounded, 0
	}
	q := v.leadership.broker.machine.Occupancy(v.queue.Number)
	messages, bytes := int64(q.Messages)-int64(v.unacked.n), int64(q.Bytes)-int64(k.unackedBytes)
	if bytes <= unboundedClaimBytes {
		return bounded, unboundedClaims
	}
	return bounded, int(min(max(messages*unboundedClaimBytes/bytes, 1), unboundedClaims))
}

// balance makes the claims match the consumers' credit. Its commands precede every publish that is
// submitted later. The caller holds mu.
func (v *view) balance() {
	k := v.claims
	if k == nil || v.closed || k.purging > 0 {
		return
	}
	bounded, unbounded := v.capacity()
	switch missing := bounded + unbounded - k.reserved; {
	case missing > unbounded/8: // unbounded credit is renewed in batches
		v.addClaims(missing)
	case missing >= 0:
	case k.adding > 0 || v.leadership.broker.machine.Occupancy(v.queue.Number).Awaited > 0:
		v.replaceClaims(0, -missing)
	case unbounded == 0: // otherwise a consumer will still take the messages
		v.releaseClaims(-missing)
	}
}

// openClaim is a submitted command that can take more claims until its entry is cut.
type openClaim struct {
	mu    sync.Mutex
	claim fsm.Claim
	isCut bool
}

func (o *openClaim) extend(more, from uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.isCut {
		o.claim.More += more
		o.claim.From = min(o.claim.From, from)
	}
	return !o.isCut
}

func (o *openClaim) cut() fsm.Command {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.isCut = true
	return &o.claim
}

// addClaims claims the next n messages. The command waits for the next entry, unless take finds
// that a delivery depends on it. The caller holds mu.
func (v *view) addClaims(n int) {
	k, from := v.claims, v.firstUnread()
	if v.requeuing.n == 0 {
		k.floor = 0
	}
	from = max(from, k.floor)
	k.reserved += n
	if k.open != nil && k.open.extend(uint64(n), from) {
		return
	}
	open := &openClaim{claim: fsm.Claim{Queue: v.queue.Number, More: uint64(n), From: from}}
	k.adding++
	v.submitClaims(proposer.Submission{Prepare: open.cut, Size: fsm.Size(&open.claim), Lazy: true,
		Done: v.afterClaim(func(int) { k.adding-- })})
	k.open = open
}

// replaceClaims adds claims, which take ready messages first, and then withdraws up to less of the
// claims that still wait for a message. The caller holds mu.
func (v *view) replaceClaims(more, less int) {
	k := v.claims
	k.reserved += more - less
	k.removing++
	c := &fsm.Claim{Queue: v.queue.Number, More: uint64(more), Less: uint64(less), From: v.firstUnread()}
	v.submitClaims(v.claimCommand(c, func(withdrawn int) {
		k.removing--
		k.reserved += less - withdrawn
	}))
}

// releaseClaims makes up to n of the newest claimed, undelivered messages ready again. The caller
// holds mu.
func (v *view) releaseClaims(n int) {
	k := v.claims
	var sequences []uint64
	for _, r := range slices.Backward(v.leadership.broker.machine.ClaimedRuns(v.queue.Number)) {
		for s := r.To; s >= r.From && len(sequences) < n; s-- {
			if !v.unacked.has(s) && !k.releasing.has(s) && !k.forGets.has(s) {
				sequences = append(sequences, s)
			}
		}
	}
	for batch := range slices.Chunk(sequences, trimStep) {
		v.submitClaims(v.unclaim(batch, len(batch)))
	}
}

// ReleaseForPurge makes all undelivered messages ready, because a purge skips claimed ones. Nothing
// is delivered or claimed until resume is called.
func (v *view) releaseForPurge() (resume func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	k := v.claims
	if k == nil {
		return func() {}
	}
	k.purging++
	v.frozen++
	v.releaseClaims(k.reserved)
	return func() {
		v.mu.Lock()
		k.purging--
		v.balance()
		v.mu.Unlock()
		v.thaw()
	}
}

// expireClaimed removes those of the due messages that are claimed, which Expire alone would skip.
// The caller holds mu.
func (v *view) expireClaimed(due []uint64) {
	k := v.claims
	claimed := slices.DeleteFunc(v.leadership.broker.machine.Claimed(v.queue.Number, due), func(s uint64) bool {
		return k.releasing.has(s) || k.forGets.has(s)
	})
	if len(claimed) > 0 {
		expire := &fsm.Expire{Queue: v.queue.Number, Runs: toRuns(claimed)}
		v.submitClaims(v.unclaim(claimed, len(claimed)), v.claimCommand(expire, func(int) {}))
		v.balance()
	}
}

// unclaim returns the command that releases messages, of which the given number are known to be
// claimed. The caller holds mu and submits it.
func (v *view) unclaim(sequences []uint64, claimed int) proposer.Submission {
	k := v.claims
	for _, s := range sequences {
		k.releasing.add(s)
	}
	k.reserved -= claimed
	k.removing++
	c := &fsm.Settle{Queue: v.queue.Number, Kind: fsm.Unclaim, Runs: toRuns(sequences)}
	return v.claimCommand(c, func(released int) {
		k.removing--
		k.reserved += claimed - released
		for _, s := range sequences {
			k.releasing.remove(s)
		}
		v.dropAllReadAhead() // messages that were read ahead are still marked as claimed
	})
}

// expireRead removes the expired messages that reading has passed. Left in the queue, they could
// take claims that no delivery would ever use. The caller holds mu.
func (v *view) expireRead() {
	k := v.claims
	sequences := k.expired
	if len(sequences) == 0 {
		return
	}
	k.expired = nil
	k.expiring += len(sequences)
	claimed := v.leadership.broker.machine.Claimed(v.queue.Number, sequences)
	expire := v.claimCommand(&fsm.Expire{Queue: v.queue.Number, Runs: toRuns(sequences)}, func(int) {
		k.expiring -= len(sequences)
		for _, s := range sequences {
			if !v.isGone(s) { // a policy has extended its TTL
				v.putBack(s)
			}
		}
	})
	v.submitClaims(v.unclaim(sequences, len(claimed)), expire)
}

func (v *view) claimCommand(c fsm.Command, applied func(messages int)) proposer.Submission {
	return proposer.NewSubmission(c, v.afterClaim(applied))
}

// afterClaim returns a Completer that calls applied with mu held and resumes delivery.
func (v *view) afterClaim(applied func(messages int)) Completer {
	return CompleterFunc(func(r fsm.Result) {
		if r.Code != fsm.OK { // the leadership has ended
			return
		}
		v.mu.Do(func() {
			applied(int(r.Messages))
			if v.consumers.n == 0 { // otherwise the delivery loop balances
				v.balance()
			}
			v.wake()
		})
	})
}

// submitClaims puts commands at the start of the next entry. The caller holds mu.
func (v *view) submitClaims(commands ...proposer.Submission) {
	v.claims.open = nil
	_ = v.leadership.claims.Submit(context.Background(), false, commands...) // Submit fails only after the leadership has ended.
}
