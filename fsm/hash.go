package fsm

import "github.com/cespare/xxhash/v2"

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

// Each kind of object starts its hash from a different seed, so that objects of different kinds
// with equal fields hash differently.
const (
	seedState      = 0x1f83d9abfb41bd6b
	seedVhost      = 0x9e3779b97f4a7c15
	seedExchange   = 0xbf58476d1ce4e5b9
	seedQueue      = 0x94d049bb133111eb
	seedBinding    = 0xd6e8feb86659fd93
	seedMessage    = 0xff51afd7ed558ccd
	seedProducer   = 0xc4ceb9fe1a85ec53
	seedOutcome    = 0xa0761d6478bd642f
	seedWindow     = 0x8ebc6af09c88c6e3
	seedRemembered = 0x589965cc75374cc3
	seedUpload     = 0xe7037ed1a0b428db
	seedWaiting    = 0xb5026f5aa96619e9
	seedPolicy     = 0x27bb2ee687b0b0fd
	seedUser       = 0x2127599bf4325c37
	seedArrival    = 0xe220a8397b1dcdaf
)

// Mix folds the word x into the hash h. The result depends on the order of the words.
func mix(h, x uint64) uint64 {
	h = (h ^ x) * 0x9fb21c651e98df25
	h = (h ^ h>>32) * 0xd6e8feb86659fd93
	return h ^ h>>29
}

func mixBytes(h uint64, b []byte) uint64 { return mix(mix(h, uint64(len(b))), xxhash.Sum64(b)) }

func mixString(h uint64, s string) uint64 { return mix(mix(h, uint64(len(s))), xxhash.Sum64String(s)) }

func mixBools(h uint64, bits ...bool) uint64 {
	var x uint64
	for i, b := range bits {
		if b {
			x |= 1 << i
		}
	}
	return mix(h, x)
}

func (v *vhost) digest() uint64 { return v.limits.mix(mixString(mix(seedVhost, v.number), v.name)) }

func (e *exchange) digest() uint64 {
	h := mix(mix(seedExchange, e.number), e.vhost.number)
	h = mixString(mixString(h, e.name), e.kind)
	return mixBytes(mixBools(h, e.durable, e.autoDelete, e.internal), e.arguments)
}

func (b *binding) digest() uint64 {
	h := mix(mix(seedBinding, b.source.number), b.destination())
	return mixBytes(mixString(h, b.key), b.arguments)
}

// fixedDigest hashes the immutable fields of a queue.
func (q *queue) fixedDigest() uint64 {
	h := mixString(mix(mix(seedQueue, q.number), q.vhost.number), q.name)
	h = mixBytes(mixBools(h, q.durable, q.exclusive, q.autoDelete), q.arguments)
	return mix(mix(h, q.owner.Term), q.owner.Number)
}

// digest hashes a queue and its messages in constant time.
func (q *queue) digest() uint64 {
	h := mixBools(q.fixed, q.hadConsumer, q.inUse, q.draining)
	h = mix(mix(mix(h, q.mark), q.redeliveryMark), uint64(q.unusedSince))
	if q.pendingClaims != 0 {
		h = mix(h, q.pendingClaims)
	}
	if last := q.messages.arrivals.last; last.sequence != 0 {
		h = mix(mix(h, last.digest()), q.messages.arrivals.sum)
	}
	return mix(mix(mix(h, q.messages.last), q.messages.count), q.messages.sum)
}

// Digest computes the value of c.Hash. It does not cover the sequence or delivery count, which the
// queue adds.
func (c *Content) Digest() uint64 {
	h := mixString(mixString(seedMessage, c.Exchange), c.RoutingKey)
	h = mixBytes(mixBytes(h, c.Properties), c.Body)
	if c.Deaths != 0 {
		h = mix(h, uint64(c.Deaths))
	}
	return mix(mix(h, c.ID[0]), c.ID[1])
}

// hash returns the state hash: a hash of the global fields plus the sum of all objects' hashes.
// Using a sum lets objects be added and removed incrementally.
func (s *state) hash() uint64 {
	h := mixString(mixString(mix(seedState, uint64(s.clock)), s.cluster), s.leader)
	for _, b := range s.boots {
		h = mixBytes(mixString(h, b.Server), b.Boot[:])
	}
	h = mix(mix(mix(mix(h, s.lastNumber), s.lastStamp), s.cursor.queue), s.cursor.sequence)
	for _, n := range s.counters.all() {
		h = mix(h, *n)
	}
	if s.featureLevel > 0 {
		h = mix(h, uint64(s.featureLevel))
		for _, number := range s.strategyExempt {
			h = mix(h, number)
		}
	}
	return h + s.sum
}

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

// audit is like get, but also retains the hash for later lookups by other nodes.
func (r *hashRing) audit(index uint64) (hash uint64, ok bool) {
	if hash, ok = r.get(index); ok {
		r.audited[r.audits%auditedHashes] = struct{ index, hash uint64 }{index, hash}
		r.audits++
	}
	return hash, ok
}
