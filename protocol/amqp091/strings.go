package amqp091

// Strings converts byte slices to strings through a small cache, because publishers repeat the same
// exchange names and routing keys. The zero value is ready to use. It is not safe for concurrent
// use.
type Strings struct {
	slots [16]string // cached strings, indexed by their hash
}

// String returns b as a string. It does not allocate on a cache hit.
func (s *Strings) String(b []byte) string {
	h := uint32(2166136261) // FNV-1a
	for _, x := range b {
		h = (h ^ uint32(x)) * 16777619
	}
	slot := &s.slots[h%uint32(len(s.slots))]
	if *slot != string(b) {
		*slot = string(b)
	}
	return *slot
}
