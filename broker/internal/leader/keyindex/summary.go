// Package keyindex lists the waiting messages of a queue by key, and lets the keys take turns.
package keyindex

// Summary describes the keys of a queue.
type Summary struct {
	Keys      int       // with waiting or unacknowledged messages, or with a running interval
	Unscanned uint64    // about how many messages have no known key yet
	Largest   []KeyInfo // up to maxLargest keys, those with the most waiting messages first
}

// KeyInfo describes one key.
type KeyInfo struct {
	Text             string // the first 64 bytes of the value, which need not be valid UTF-8
	Missing          bool   // this is the key of the messages that lack the header
	Waiting, Unacked int
}
