// Package upload assembles the bodies that are too large for one log entry.
package upload

import (
	"slices"
	"strings"
	"unsafe"

	"github.com/cespare/xxhash/v2"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/command"
)

const (
	// maxUploads limits the number of unfinished uploads across all sessions.
	maxUploads = 65_536
	// smallPartBytes is the size below which a part is copied and merged with its neighbours, so
	// that it does not pin its log entry in memory.
	smallPartBytes = 64 << 10
	// The memory for a whole large body is allocated once 1/trustDivisor of it has arrived, so that a
	// declared size alone allocates nothing.
	trustDivisor = 32
)

// Upload collects the parts of a body larger than MaxInlineBody (rule 7).
type Upload struct {
	session  command.Session
	number   uint64
	total    uint64
	received uint64
	parts    [][]byte // the bytes received so far; the boundaries are arbitrary

	// whole holds the only part of a large body, and has the capacity for the rest. Unlike make, a
	// strings.Builder does not clear its memory, so no single command pays for all page faults.
	whole *strings.Builder

	open   bool // the last part is a private copy and may be appended to
	digest xxhash.Digest
	hash   uint64 // contribution to Table.sum
}

// New returns an empty upload of unknown size that belongs to no table.
func New() *Upload {
	u := new(Upload)
	u.digest.Reset()
	return u
}

// Received returns the number of bytes added so far.
func (u *Upload) Received() uint64 { return u.received }

// Parts returns the bytes added so far. Later additions do not change the result.
func (u *Upload) Parts() [][]byte { return slices.Clone(u.parts) }

// Add appends the next part to the upload.
func (u *Upload) Add(b []byte) {
	_, _ = u.digest.Write(b) // never fails
	u.received += uint64(len(b))
	if u.total > command.MaxInlineBody && u.total <= command.MaxBody && u.received >= u.total/trustDivisor {
		u.addToWhole(b)
		return
	}
	if len(b) >= smallPartBytes {
		u.parts, u.open = append(u.parts, b), false
		return
	}
	if last := len(u.parts) - 1; u.open && len(u.parts[last])+len(b) <= smallPartBytes {
		u.parts[last] = append(u.parts[last], b...)
		return
	}
	u.parts, u.open = append(u.parts, append([]byte(nil), b...)), true
}

// addToWhole copies a part to its place in the body.
func (u *Upload) addToWhole(b []byte) {
	if u.whole == nil {
		u.whole = new(strings.Builder)
		u.whole.Grow(int(u.total))
		for _, p := range u.parts {
			u.whole.Write(p)
		}
		u.parts = make([][]byte, 1)
	}
	u.whole.Write(b)
	u.parts[0] = unsafe.Slice(unsafe.StringData(u.whole.String()), u.whole.Len())
}

// Body returns the concatenated parts, which must not be modified.
func (u *Upload) Body() []byte {
	if u.whole != nil {
		return u.parts[0]
	}
	b := make([]byte, 0, u.received)
	for _, p := range u.parts {
		b = append(b, p...)
	}
	return b
}

// Sum hashes the upload, whatever the boundaries of its parts.
func (u *Upload) Sum() uint64 {
	h := digest.Mix(digest.Mix(digest.Mix(digest.SeedUpload, u.session.Term), u.session.Number), u.number)
	return digest.Mix(digest.Mix(digest.Mix(h, u.total), u.received), u.digest.Sum64())
}
