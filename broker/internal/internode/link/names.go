package link

import "hash/maphash"

// names converts exchange names and routing keys to strings, and reuses recent ones. One decoder
// sees those of all of a node's sessions, so it needs more of them than a connection does.
type names struct {
	recent *[nameSlots]string // by hash; nil until the first name
}

const (
	nameSlots   = 1024
	maxKeptName = 255
)

var nameSeed = maphash.MakeSeed()

func (n *names) String(b []byte) string {
	if len(b) == 0 || len(b) > maxKeptName {
		return string(b)
	}
	if n.recent == nil {
		n.recent = new([nameSlots]string)
	}
	slot := &n.recent[maphash.Bytes(nameSeed, b)%nameSlots]
	if *slot != string(b) {
		*slot = string(b)
	}
	return *slot
}
