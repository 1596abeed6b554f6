package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

// HashVersion is the version of the state hash at feature level 0. A change to what the hash covers
// needs a new level with a new version; Machine.HashVersion returns the one in use.
const HashVersion = 3

// The machine retains the hashes of the most recent entries and of the most recently audited ones
// (rule 15). Nodes exchange an audited hash a second or more later, when thousands of entries may
// have followed.
const (
	recentHashes  = 1024
	auditedHashes = 8
)

func (v *vhost) digest() uint64 {
	return v.limits.mix(digest.String(digest.Mix(digest.SeedVhost, v.number), v.name))
}

func (e *exchange) digest() uint64 {
	h := digest.Mix(digest.Mix(digest.SeedExchange, e.number), e.vhost.number)
	h = digest.String(digest.String(h, e.name), e.kind)
	return digest.Bytes(digest.Bools(h, e.durable, e.autoDelete, e.internal), e.arguments)
}

func (b *binding) digest() uint64 {
	h := digest.Mix(digest.Mix(digest.SeedBinding, b.source.number), b.destination())
	return digest.Bytes(digest.String(h, b.key), b.arguments)
}

// fixedDigest hashes the immutable fields of a queue.
func (q *queue) fixedDigest() uint64 {
	h := digest.String(digest.Mix(digest.Mix(digest.SeedQueue, q.number), q.vhost.number), q.name)
	h = digest.Bytes(digest.Bools(h, q.durable, q.exclusive, q.autoDelete), q.arguments)
	return digest.Mix(digest.Mix(h, q.owner.Term), q.owner.Number)
}

// digest hashes a queue and its messages in constant time.
func (q *queue) digest() uint64 { return q.messages.Digest(q.digestWithoutMessages()) }

// rehash updates the queue's hash, and returns the change.
func (q *queue) rehash() uint64 {
	before := q.hash
	q.hash = q.digest()
	return q.hash - before
}

func (q *queue) digestWithoutMessages() uint64 {
	h := digest.Bools(q.fixed, q.hadConsumer, q.inUse, q.draining)
	h = digest.Mix(digest.Mix(digest.Mix(h, q.mark), q.redeliveryMark), uint64(q.unusedSince))
	if q.pendingClaims != 0 {
		h = digest.Mix(h, q.pendingClaims)
	}
	if q.uncountedUpto != 0 {
		h = digest.Mix(digest.Bools(h, false), q.uncountedUpto)
	}
	if q.subscriptions != 0 {
		h = digest.Mix(digest.String(h, "subscriptions"), q.subscriptions)
	}
	if q.paused {
		h = digest.Bools(h, true)
	}
	return q.messages.EarlierTTLs().Mix(q.hold.Mix(q.mqtt.Mix(q.marks.Mix(h))))
}

// hash returns the state hash: a hash of the global fields plus the sum of all objects' hashes.
// Using a sum lets objects be added and removed incrementally.
func (s *state) hash() uint64 {
	h := digest.String(digest.String(digest.Mix(digest.SeedState, uint64(s.clock)), s.cluster), s.leader)
	for _, b := range s.boots {
		h = digest.Bytes(digest.String(h, b.Server), b.Boot[:])
	}
	h = digest.Mix(digest.Mix(h, s.lastNumber), s.producers.LastStamp)
	h = digest.Mix(digest.Mix(h, s.cursor.queue), s.cursor.sequence)
	for _, n := range s.counters.all() {
		h = digest.Mix(h, *n)
	}
	if s.featureLevel > 0 {
		h = digest.Mix(h, uint64(s.featureLevel))
		for _, number := range s.strategyExempt {
			h = digest.Mix(h, number)
		}
	}
	if s.featureLevel >= feature.Users {
		h = s.access.Mix(h)
	}
	if s.featureLevel >= feature.Restore {
		if h = digest.Mix(h, s.idOffset); s.pending != nil {
			h = s.pending.mix(h)
		}
	}
	if s.featureLevel >= LevelStreams {
		h = digest.Mix(h, s.trimmed)
	}
	if s.recovery != "" {
		h = digest.String(h, s.recovery)
	}
	return h + s.realTime.Sum() + s.objectSum()
}

// objectSum returns the sum of all objects' hashes.
func (s *state) objectSum() uint64 { return s.sum + s.tables.hashSum() }

// hashRing holds this node's recent state hashes. It is not replicated.
type hashRing struct {
	index, hash [recentHashes]uint64
	audited     [auditedHashes]struct{ index, hash uint64 }
	audits      int
}

func (r *hashRing) put(index, hash uint64) {
	at := index % recentHashes
	r.index[at], r.hash[at] = index, hash
}

func (r *hashRing) get(index uint64) (uint64, bool) {
	if index == 0 {
		return 0, false
	}
	if at := index % recentHashes; r.index[at] == index {
		return r.hash[at], true
	}
	for _, a := range r.audited {
		if a.index == index {
			return a.hash, true
		}
	}
	return 0, false
}

// audit returns the state hash at index, like get, and also retains it for later lookups by other
// nodes.
func (r *hashRing) audit(index uint64) (hash uint64, ok bool) {
	if hash, ok = r.get(index); ok {
		r.audited[r.audits%auditedHashes] = struct{ index, hash uint64 }{index, hash}
		r.audits++
	}
	return hash, ok
}
