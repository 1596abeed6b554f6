package dispatch

import (
	"context"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// claimState is the part of a Dispatcher that serves a queue with a length limit (rule 3). A claim
// reserves a message for delivery. The state machine enforces the limit and counts only unclaimed
// messages, so the dispatcher keeps one claim in the log for each delivery that its consumers have
// credit for, and delivers only claimed messages. A claim takes a ready message, or else the next
// one to arrive. Bodies are not read until delivery. Guarded by the dispatcher's mu.
type claimState struct {
	credit creditPool
	sole   *Consumer // the single active consumer; messages are claimed for no other consumer

	reserved int        // claims not yet used for a delivery, if all commands in flight succeed
	open     *openClaim // the last command submitted, if it only adds claims
	adding   int        // commands in flight that add claims
	removing int        // commands in flight that remove claims
	purging  int        // purges in progress, during which claims are not adjusted to credit
	urgent   int        // messages that must be claimed before a lower priority is delivered
	blocked  bool       // the last read stopped at an unclaimed message

	// floor is the lowest sequence that a new claim may take. Messages below it may have a requeue
	// in flight from before the length limit was set, and applying that requeue would remove their
	// claim.
	floor uint64

	releasing runSet   // messages whose claim is being released by a command in flight
	forGets   runSet   // messages being claimed for gets
	expired   []uint64 // messages that were read and found expired; expireRead removes them
	expiring  int      // number of expired messages whose removal is in flight

	unackedSizes map[uint64]int // body sizes of the unacknowledged messages
	unackedBytes int            // sum of unackedSizes
}

const (
	// maxClaims is the maximum number of undelivered messages that are reserved for consumers with
	// a prefetch count, and thus exempt from the queue's length limit.
	maxClaims = 1 << 18
	// Consumers without a prefetch count may fall behind by UnboundedClaims messages or
	// UnboundedClaimBytes bytes before the length limit applies. The count is large enough for the
	// largest transaction.
	UnboundedClaims     = fsm.MaxTransactionOperations * 5 / 4
	UnboundedClaimBytes = 16 << 20
)

func newClaimState() *claimState { return &claimState{unackedSizes: map[uint64]int{}} }

// trackSize records the size of a delivered message until untrackSize is called.
func (s *claimState) trackSize(sequence uint64, size int) {
	s.unackedSizes[sequence] = size
	s.unackedBytes += size
}

func (s *claimState) untrackSize(sequence uint64) {
	s.unackedBytes -= s.unackedSizes[sequence]
	delete(s.unackedSizes, sequence)
}

// countCredit adds a new consumer's credit to the total for which a queue with a length limit
// claims messages. The caller holds mu.
func (d *Dispatcher) countCredit(c *Consumer) {
	if d.claims != nil && !d.single {
		c.joinPool(&d.claims.credit)
	}
}

// capacity returns how many messages must be claimed for consumers with a prefetch count (bounded)
// and for those without (unbounded). A limit on deliveries acts as a prefetch count. The caller
// holds mu.
func (d *Dispatcher) capacity() (bounded, unbounded int) {
	bounded, unbounded = d.consumerCapacity()
	if d.limits == nil {
		return bounded, unbounded
	}
	allowed := min(d.allowed(d.lead())+d.requeuing.n, d.allowedInTime(d.lead()))
	if allowed < bounded+unbounded {
		return allowed, 0
	}
	return bounded, unbounded
}

// consumerCapacity is capacity without the limits. A consumer counts even if its output buffer is
// full. The caller holds mu.
func (d *Dispatcher) consumerCapacity() (bounded, unbounded int) {
	claims := d.claims
	if d.single {
		if next := d.nextActive(); next != claims.sole {
			if claims.sole != nil {
				claims.sole.leavePool()
			}
			if claims.sole = next; next != nil {
				next.joinPool(&claims.credit)
			}
		}
	}
	credit := claims.credit.bounded.Load()
	// A requeue frees prefetch credit, so its redelivery needs a claim. It frees no link credit.
	if d.consumers.n > d.consumers.linked {
		credit += int64(d.requeuing.n)
	}
	bounded = int(min(credit, maxClaims))
	if claims.credit.unbounded.Load() == 0 {
		return bounded, 0
	}
	q := d.env.Machine.Occupancy(d.queue.Number)
	messages, bytes := int64(q.Messages)-int64(d.unacked.n), int64(q.Bytes)-int64(claims.unackedBytes)
	if bytes <= UnboundedClaimBytes {
		return bounded, UnboundedClaims
	}
	return bounded, int(min(max(messages*UnboundedClaimBytes/bytes, 1), UnboundedClaims))
}

// balance adds or removes claims until there is one for each delivery that the consumers have
// credit for. Its commands reach the log before any publish that is submitted later. The caller
// holds mu.
func (d *Dispatcher) balance() {
	claims := d.claims
	if claims == nil || d.closed || claims.purging > 0 || d.IsHeld() {
		return
	}
	bounded, unbounded := d.capacity()
	switch missing := bounded + unbounded + d.corruptClaims() - claims.reserved; {
	case missing > unbounded/8: // claims for consumers without a prefetch count are added in batches
		d.addClaims(missing)
	case missing >= 0:
	case claims.adding > 0 || d.env.Machine.Occupancy(d.queue.Number).Awaited > 0:
		d.replaceClaims(0, -missing)
	case unbounded == 0: // a consumer without a prefetch count would still take the surplus messages
		d.releaseClaims(-missing)
	}
}

// openClaim is a submitted Claim command to which more claims can be added until it is placed in a
// log entry.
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

// addClaims claims the next n messages. The command waits to share a log entry with other commands,
// unless claimForDelivery finds that a delivery depends on it. The caller holds mu.
func (d *Dispatcher) addClaims(n int) {
	claims, from := d.claims, d.firstUnread()
	if d.requeuing.n == 0 {
		claims.floor = 0
	}
	from = max(from, claims.floor)
	claims.reserved += n
	if claims.open != nil && claims.open.extend(uint64(n), from) {
		return
	}
	open := &openClaim{claim: fsm.Claim{Queue: d.queue.Number, More: uint64(n), From: from}}
	claims.adding++
	d.submitClaims(proposer.Submission{Prepare: open.cut, Size: fsm.Size(&open.claim), Lazy: true,
		Done: d.afterClaim(func(int) { claims.adding-- })})
	claims.open = open
}

// replaceClaims submits a command that first adds the number of claims given by more, which take
// ready messages if there are any. It then withdraws claims that are still waiting for a message,
// up to the number given by less. The caller holds mu.
func (d *Dispatcher) replaceClaims(more, less int) {
	claims := d.claims
	claims.reserved += more - less
	claims.removing++
	c := &fsm.Claim{Queue: d.queue.Number, More: uint64(more), Less: uint64(less), From: d.firstUnread()}
	d.submitClaims(d.claimCommand(c, func(withdrawn int) {
		claims.removing--
		claims.reserved += less - withdrawn
	}))
}

// releaseClaims makes up to n of the newest claimed, undelivered messages ready again. The caller
// holds mu.
func (d *Dispatcher) releaseClaims(n int) {
	claims := d.claims
	var sequences []uint64
	for _, r := range slices.Backward(d.env.Machine.ClaimedRuns(d.queue.Number)) {
		for s := r.To; s >= r.From && len(sequences) < n; s-- {
			if d.keepsCorruptClaims() && d.corrupt.has(s) {
				continue
			}
			if !d.unacked.has(s) && !claims.releasing.has(s) && !claims.forGets.has(s) {
				sequences = append(sequences, s)
			}
		}
	}
	for batch := range slices.Chunk(sequences, releaseStep) {
		d.submitClaims(d.unclaim(batch, len(batch)))
	}
}

// ReleaseForPurge makes all undelivered messages ready, because a purge skips claimed ones. Nothing
// is delivered or claimed until resume is called.
func (d *Dispatcher) ReleaseForPurge() (resume func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	claims := d.claims
	if claims == nil {
		return func() {}
	}
	claims.purging++
	d.frozen++
	d.releaseClaims(claims.reserved)
	return func() {
		d.mu.Lock()
		claims.purging--
		d.balance()
		d.mu.Unlock()
		d.Thaw()
	}
}

// expireClaimed releases and removes the claimed messages among the given expired ones. An Expire
// command alone would skip them. The caller holds mu.
func (d *Dispatcher) expireClaimed(due []uint64) {
	claims := d.claims
	claimed := slices.DeleteFunc(d.env.Machine.Claimed(d.queue.Number, due), func(s uint64) bool {
		return claims.releasing.has(s) || claims.forGets.has(s)
	})
	if len(claimed) > 0 {
		expire := &fsm.Expire{Queue: d.queue.Number, Runs: ToRuns(claimed)}
		d.submitClaims(d.unclaim(claimed, len(claimed)), d.claimCommand(expire, func(int) {}))
		d.balance()
	}
}

// unclaim returns the command that releases the claims on the given messages. claimed is how many
// of them are known to be claimed. The caller holds mu and submits the command.
func (d *Dispatcher) unclaim(sequences []uint64, claimed int) proposer.Submission {
	claims := d.claims
	for _, s := range sequences {
		claims.releasing.add(s)
	}
	claims.reserved -= claimed
	claims.removing++
	c := &fsm.Settle{Queue: d.queue.Number, Kind: fsm.Unclaim, Runs: ToRuns(sequences)}
	return d.claimCommand(c, func(released int) {
		claims.removing--
		claims.reserved += claimed - released
		for _, s := range sequences {
			claims.releasing.remove(s)
		}
		d.dropAllReadAhead() // messages that were read ahead are still marked as claimed
	})
}

// expireRead removes the messages that were found expired while reading the queue. If they stayed,
// they could take claims that no delivery would ever use. The caller holds mu.
func (d *Dispatcher) expireRead() {
	claims := d.claims
	sequences := claims.expired
	if len(sequences) == 0 {
		return
	}
	claims.expired = nil
	claims.expiring += len(sequences)
	claimed := d.env.Machine.Claimed(d.queue.Number, sequences)
	expire := d.claimCommand(&fsm.Expire{Queue: d.queue.Number, Runs: ToRuns(sequences)}, func(int) {
		claims.expiring -= len(sequences)
		for _, s := range sequences {
			if !d.isGone(s) { // the message survived because a policy extended its TTL
				d.putBack(s)
			}
		}
	})
	d.submitClaims(d.unclaim(sequences, len(claimed)), expire)
}

func (d *Dispatcher) claimCommand(c fsm.Command, applied func(messages int)) proposer.Submission {
	return proposer.NewSubmission(c, d.afterClaim(applied))
}

// afterClaim returns the Completer for a command that changes claims. It calls the given function
// with mu held and then wakes the delivery loop.
func (d *Dispatcher) afterClaim(applied func(messages int)) proposer.Completer {
	return proposer.CompleterFunc(func(r fsm.Result) {
		if r.Code != fsm.OK { // the leadership has ended
			return
		}
		d.mu.Do(func() {
			applied(int(r.Messages))
			if d.consumers.n == 0 { // with consumers, the delivery loop adjusts the claims
				d.balance()
			}
			d.Wake()
		})
	})
}

// submitClaims submits commands that go at the start of the next log entry. The caller holds mu.
func (d *Dispatcher) submitClaims(commands ...proposer.Submission) {
	d.claims.open = nil
	// Submit fails only after the leadership has ended.
	_ = d.env.Claims.Submit(context.Background(), false, commands...)
}

// StartClaiming makes the dispatcher claim its deliveries, after the queue has been given a length
// limit. It also claims the messages that are already unacknowledged. It does not block.
func (d *Dispatcher) StartClaiming() {
	d.mu.Do(func() {
		if d.claims == nil {
			d.startClaiming()
		}
	})
}

// startClaiming claims the unacknowledged messages, and one more message for each delivery that the
// consumers have credit for. The caller holds mu.
func (d *Dispatcher) startClaiming() {
	machine, number := d.env.Machine, d.queue.Number
	if d.fair != nil {
		d.restartReading("")
	}
	d.claims = newClaimState()
	if requeuing := d.requeuing.runs(&runSet{}); len(requeuing) > 0 {
		d.claims.floor = requeuing[len(requeuing)-1].To + 1
	}
	if runs := d.unacked.runs(&d.requeuing); len(runs) > 0 {
		for _, r := range runs {
			for s := r.From; s <= r.To; s++ {
				d.claims.trackSize(s, machine.NextSize(number, machine.LevelOf(number, s), s))
			}
		}
		d.submitClaims(d.claimCommand(&fsm.Claim{Queue: number, Runs: runs}, func(int) {}))
	}
	for _, s := range d.skipped.sequences { // reread skipped expired messages, so that expireRead removes them
		d.putBack(s)
	}
	d.skipped = skippedExpired{}
	for _, c := range d.consumers.all() {
		d.countCredit(c)
	}
	d.balance()
}

// stopClaiming releases all claims of a queue whose length limit is gone, because a fair-key does
// not deliver in their order. The caller holds mu.
func (d *Dispatcher) stopClaiming() {
	if d.claims == nil {
		return
	}
	for _, c := range d.consumers.all() {
		c.leavePool()
	}
	withdraw := &fsm.Claim{Queue: d.queue.Number, Less: maxClaims + UnboundedClaims}
	d.submitClaims(d.claimCommand(withdraw, func(int) {
		if d.claims == nil {
			d.dropClaims()
		}
	}))
	d.claims = nil
}

// IsLimited reports whether the queue has a length limit, so that deliveries must be claimed in the
// log first.
func (d *Dispatcher) IsLimited() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.claims != nil
}
