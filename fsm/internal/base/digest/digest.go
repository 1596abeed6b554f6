package digest

import (
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Each kind of object starts its hash from a different seed, so that objects of different kinds
// with equal fields hash differently.
const (
	SeedState      = 0x1f83d9abfb41bd6b
	SeedVhost      = 0x9e3779b97f4a7c15
	SeedExchange   = 0xbf58476d1ce4e5b9
	SeedQueue      = 0x94d049bb133111eb
	SeedBinding    = 0xd6e8feb86659fd93
	SeedMessage    = 0xff51afd7ed558ccd
	SeedProducer   = 0xc4ceb9fe1a85ec53
	SeedOutcome    = 0xa0761d6478bd642f
	SeedWindow     = 0x8ebc6af09c88c6e3
	SeedDedupEntry = 0x589965cc75374cc3
	SeedUpload     = 0xe7037ed1a0b428db
	SeedDelayed    = 0xb5026f5aa96619e9
	SeedPolicy     = 0x27bb2ee687b0b0fd
	SeedUser       = 0x2127599bf4325c37
	SeedArrival    = 0xe220a8397b1dcdaf
	SeedStoredUser = 0x6a09e667f3bcc909
	SeedPermission = 0xbb67ae8584caa73b
	SeedAdoption   = 0x3c6ef372fe94f82b
	SeedSettings   = 0xa54ff53a5f1d36f1
	SeedShovel     = 0xcbbb9d5dc1059ed8
	SeedParameter  = 0x510e527fade682d1
	SeedSession    = 0x9b05688c2b3e6c1f
	SeedCursor     = 0x5be0cd19137e2179
	SeedAnnotation = 0x629a292a367cd507

	SeedMQTTSession = 0x9159015a3070dd17
	SeedRetained    = 0x152fecd8f70e5939
	SeedLinkHold    = 0x67332667ffc00b31
	SeedClient      = 0x8eb44a8768581511
	SeedDelayID     = 0xdb0c2e0d64f98fa7
	SeedScale       = 0x47b5481dbefa4fa4
	SeedTrash       = 0x428a2f98d728ae22
	SeedStreamName  = 0x7137449123ef65cd
	SeedStreamEnd   = 0xb5c0fbcfec4d3b2f
	SeedLogout      = 0xe9b5dba58189dbbc
)

// Mix folds the word x into the hash h. The result depends on the order of the words.
func Mix(h, x uint64) uint64 {
	h = (h ^ x) * 0x9fb21c651e98df25
	h = (h ^ h>>32) * 0xd6e8feb86659fd93
	return h ^ h>>29
}

// Bytes folds a byte slice and its length into h.
func Bytes(h uint64, b []byte) uint64 {
	if h = Mix(h, uint64(len(b))); len(b) > step {
		return Mix(h, sumInSteps(b))
	}
	return Mix(h, xxhash.Sum64(b))
}

// step is the most bytes that are hashed at once. The runtime cannot preempt xxhash's assembly, so
// a garbage collection would stop the whole process for the length of a call.
const step = 1 << 20

func sumInSteps(b []byte) uint64 {
	d := xxhash.New()
	for part := range slices.Chunk(b, step) {
		_, _ = d.Write(part) // never fails
	}
	return d.Sum64()
}

// String folds a string and its length into h.
func String(h uint64, s string) uint64 { return Mix(Mix(h, uint64(len(s))), xxhash.Sum64String(s)) }

// Bools folds up to 64 flags into h.
func Bools(h uint64, bits ...bool) uint64 {
	var x uint64
	for i, b := range bits {
		if b {
			x |= 1 << i
		}
	}
	return Mix(h, x)
}
