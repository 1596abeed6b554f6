package fsm

import (
	"strings"
	"unsafe"

	"github.com/cespare/xxhash/v2"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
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

// upload collects the parts of a body larger than MaxInlineBody (rule 7).
type upload struct {
	session  Session
	number   uint64
	total    uint64
	received uint64
	parts    [][]byte // the bytes received so far; the boundaries are arbitrary

	// whole holds the only part of a large body, and has the capacity for the rest. Unlike make, a
	// strings.Builder does not clear its memory, so no single command pays for all page faults.
	whole *strings.Builder

	open   bool // the last part is a private copy and may be appended to
	digest xxhash.Digest
	hash   uint64 // contribution to state.sum
}

// add appends the next part to the upload.
func (u *upload) add(b []byte) {
	_, _ = u.digest.Write(b) // never fails
	u.received += uint64(len(b))
	if u.total > MaxInlineBody && u.total <= MaxBody && u.received >= u.total/trustDivisor {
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
func (u *upload) addToWhole(b []byte) {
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

// body returns the concatenated parts, which must not be modified.
func (u *upload) body() []byte {
	if u.whole != nil {
		return u.parts[0]
	}
	b := make([]byte, 0, u.received)
	for _, p := range u.parts {
		b = append(b, p...)
	}
	return b
}

func (u *upload) sum() uint64 {
	h := digest.Mix(digest.Mix(digest.Mix(digest.SeedUpload, u.session.Term), u.session.Number), u.number)
	return digest.Mix(digest.Mix(digest.Mix(h, u.total), u.received), u.digest.Sum64())
}

// insertUpload creates an upload from the parts received so far.
func (s *state) insertUpload(session Session, number, total uint64, parts ...[]byte) *upload {
	u := &upload{session: session, number: number, total: total}
	u.digest.Reset()
	for _, p := range parts {
		u.add(p)
	}
	s.session(session).uploads[number] = u
	s.uploads++
	s.uploadBytes += u.received
	u.hash = u.sum()
	s.sum += u.hash
	return u
}

// upload returns a session's upload, or nil if it does not exist.
func (s *state) upload(session Session, number uint64) *upload {
	if c := s.sessions[session]; c != nil {
		return c.uploads[number]
	}
	return nil
}

// dropUpload discards an upload if it exists.
func (s *state) dropUpload(session Session, number uint64) {
	u := s.upload(session, number)
	if u == nil {
		return
	}
	delete(s.sessions[session].uploads, number)
	s.uploads--
	s.uploadBytes -= u.received
	s.sum -= u.hash
	s.dropSessionIfEmpty(session)
}

// applyBodyPart adds a part to its upload. An invalid or out-of-order part drops the whole upload.
func (s *state) applyBodyPart(c *BodyPart) Result {
	u := s.upload(c.Session, c.Upload)
	var received uint64
	if u != nil {
		received = u.received
	}
	refused := Result{}
	switch {
	case c.Upload == 0 || len(c.Bytes) == 0:
		refused = refuse(PreconditionFailed, "a body part needs an upload number and at least one byte")
	case c.Total > MaxBody:
		refused = refuse(ContentTooLarge, "a body of %d bytes is larger than the maximum of %d", c.Total, MaxBody)
	case c.Offset != received || u != nil && c.Total != u.total:
		refused = refuse(PreconditionFailed, "body part at offset %d of %d does not continue upload %d, which has %d bytes",
			c.Offset, c.Total, c.Upload, received)
	case uint64(len(c.Bytes)) > c.Total-received:
		refused = refuse(PreconditionFailed, "body part at offset %d with %d bytes exceeds the announced total of %d",
			c.Offset, len(c.Bytes), c.Total)
	case s.uploadBytes+uint64(len(c.Bytes)) > MaxUploadBytes:
		refused = refuse(PreconditionFailed, "unfinished uploads would hold more than %d bytes: wait until others are published", MaxUploadBytes)
	case u == nil && s.uploads >= maxUploads:
		refused = refuse(PreconditionFailed, "the limit of %d unfinished uploads is reached: wait until others are published", maxUploads)
	}
	if refused.Code != OK {
		s.dropUpload(c.Session, c.Upload)
		return refused
	}
	if u == nil {
		s.insertUpload(c.Session, c.Upload, c.Total, c.Bytes)
		return Result{}
	}
	s.uploadBytes += uint64(len(c.Bytes))
	u.add(c.Bytes)
	s.sum -= u.hash
	u.hash = u.sum()
	s.sum += u.hash
	return Result{}
}

func (s *state) applyDropUpload(c *DropUpload) Result {
	s.dropUpload(c.Session, c.Upload)
	return Result{}
}

// LargeUnwritten returns the bytes of message contents that are not in a file yet, as Bodies does,
// and how many of those belong to bodies above 4 MiB.
func (m *Machine) LargeUnwritten() (all, large uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.memory.Unwritten, m.state.memory.Large
}

// hasBody reports whether the body of p is inline or has been uploaded completely.
func (s *state) hasBody(p *Publish) bool {
	if p.Upload == 0 {
		return true
	}
	u := s.upload(p.Session, p.Upload)
	return u != nil && u.received == u.total
}

// bodyOf returns the body of p, for which hasBody must be true.
func (s *state) bodyOf(p *Publish) []byte {
	if p.Upload == 0 {
		return p.Body
	}
	return s.upload(p.Session, p.Upload).body()
}

func incompleteUpload(p *Publish) Result {
	return refuse(PreconditionFailed, "upload %d is incomplete", p.Upload)
}
