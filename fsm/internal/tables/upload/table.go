package upload

import (
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/command"
)

// Table holds the unfinished uploads of all sessions. The zero value is empty.
type Table struct {
	sessions   map[command.Session]map[uint64]*Upload // by upload number
	count      int
	bytes, sum uint64
}

// Sum returns the table's part of the state hash.
func (t *Table) Sum() uint64 { return t.sum }

// Len returns the number of uploads.
func (t *Table) Len() int { return t.count }

// Bytes returns the bytes that all uploads have received.
func (t *Table) Bytes() uint64 { return t.bytes }

// SessionBytes is Bytes for one session.
func (t *Table) SessionBytes(id command.Session) (n uint64) {
	for _, u := range t.sessions[id] {
		n += u.received
	}
	return n
}

// Numbers returns the numbers of a session's uploads in ascending order.
func (t *Table) Numbers(id command.Session) []uint64 { return slices.Sorted(maps.Keys(t.sessions[id])) }

// Declared returns the total size of the upload of p, if that has begun.
func (t *Table) Declared(p *command.Publish) (total uint64, ok bool) {
	if u := t.sessions[p.Session][p.Upload]; u != nil {
		return u.total, true
	}
	return 0, false
}

// insert creates an upload from the parts received so far.
func (t *Table) insert(session command.Session, number, total uint64, parts ...[]byte) {
	u := New()
	u.session, u.number, u.total = session, number, total
	for _, p := range parts {
		u.Add(p)
	}
	if t.sessions == nil {
		t.sessions = map[command.Session]map[uint64]*Upload{}
	}
	if t.sessions[session] == nil {
		t.sessions[session] = map[uint64]*Upload{}
	}
	t.sessions[session][number] = u
	t.count++
	t.bytes += u.received
	u.hash = u.Sum()
	t.sum += u.hash
}

// AddPart adds a part to its upload. An invalid or out-of-order part drops the whole upload.
func (t *Table) AddPart(c *command.BodyPart) command.Result {
	u := t.sessions[c.Session][c.Upload]
	var received uint64
	if u != nil {
		received = u.received
	}
	refused := command.Result{}
	switch {
	case c.Upload == 0 || len(c.Bytes) == 0:
		refused = command.Invalid("a body part needs an upload number and at least one byte")
	case c.Total > command.MaxBody:
		refused = command.Refuse(command.ContentTooLarge, "a body of %d bytes is larger than the maximum of %d", c.Total, command.MaxBody)
	case c.Offset != received || u != nil && c.Total != u.total:
		refused = command.Invalid("body part at offset %d of %d does not continue upload %d, which has %d bytes",
			c.Offset, c.Total, c.Upload, received)
	case uint64(len(c.Bytes)) > c.Total-received:
		refused = command.Invalid("body part at offset %d with %d bytes exceeds the announced total of %d",
			c.Offset, len(c.Bytes), c.Total)
	case t.bytes+uint64(len(c.Bytes)) > command.MaxUploadBytes:
		refused = command.Invalid("unfinished uploads would hold more than %d bytes: wait until others are published", command.MaxUploadBytes)
	case u == nil && t.count >= maxUploads:
		refused = command.Invalid("the limit of %d unfinished uploads is reached: wait until others are published", maxUploads)
	}
	if refused.Code != command.OK {
		t.Drop(c.Session, c.Upload)
		return refused
	}
	if u == nil {
		t.insert(c.Session, c.Upload, c.Total, c.Bytes)
		return command.Result{}
	}
	t.bytes += uint64(len(c.Bytes))
	u.Add(c.Bytes)
	t.sum -= u.hash
	u.hash = u.Sum()
	t.sum += u.hash
	return command.Result{}
}

// Drop discards an upload if it exists.
func (t *Table) Drop(session command.Session, number uint64) {
	u := t.sessions[session][number]
	if u == nil {
		return
	}
	delete(t.sessions[session], number)
	t.count--
	t.bytes -= u.received
	t.sum -= u.hash
	if len(t.sessions[session]) == 0 {
		delete(t.sessions, session)
	}
}

// DropSession discards the uploads of a session.
func (t *Table) DropSession(id command.Session) {
	for number := range t.sessions[id] {
		t.Drop(id, number)
	}
}

// DropExcept discards the uploads of all sessions but those that keep selects.
func (t *Table) DropExcept(keep func(command.Session) bool) {
	for id := range t.sessions {
		if !keep(id) {
			t.DropSession(id)
		}
	}
}

// DropTransaction discards the uploads of a refused transaction.
func (t *Table) DropTransaction(c *command.Transaction) {
	for _, o := range c.Operations {
		if p, ok := o.(*command.Publish); ok && p.Upload != 0 {
			t.Drop(p.Session, p.Upload)
		}
	}
}

// HasBody reports whether the body of p is inline or has been uploaded completely.
func (t *Table) HasBody(p *command.Publish) bool {
	if p.Upload == 0 {
		return true
	}
	u := t.sessions[p.Session][p.Upload]
	return u != nil && u.received == u.total
}

// Body returns the body of p, for which HasBody must be true.
func (t *Table) Body(p *command.Publish) []byte {
	if p.Upload == 0 {
		return p.Body
	}
	return t.sessions[p.Session][p.Upload].Body()
}

// BodyBytes returns the body size of a publish. Its upload, if any, must exist.
func (t *Table) BodyBytes(p *command.Publish) uint64 {
	if p.Upload != 0 {
		return t.sessions[p.Session][p.Upload].total
	}
	return uint64(len(p.Body))
}

// Image is an upload in a snapshot. Its encoded fields must never change.
type Image struct {
	Term, Session, Number, Total uint64
	Parts                        [][]byte
}

// View returns the uploads in no order. They share only immutable data with the table.
func (t *Table) View() (list []Image) {
	for id, uploads := range t.sessions {
		for _, u := range uploads {
			list = append(list, Image{Term: id.Term, Session: id.Number, Number: u.number, Total: u.total, Parts: u.Parts()})
		}
	}
	return list
}

// Load adds the uploads of a snapshot.
func (t *Table) Load(list []Image) {
	for _, u := range list {
		t.insert(command.Session{Term: u.Term, Number: u.Session}, u.Number, u.Total, u.Parts...)
	}
}

// Verify recomputes the derived fields, for tests.
func (t *Table) Verify() error {
	count, bytes, sum := t.count, t.bytes, t.sum
	for id, uploads := range t.sessions {
		if len(uploads) == 0 {
			return fmt.Errorf("session %v is listed without uploads", id)
		}
		for _, u := range uploads {
			count, bytes, sum = count-1, bytes-u.received, sum-u.Sum()
		}
	}
	if count != 0 || bytes != 0 || sum != 0 {
		return fmt.Errorf("the totals are off by %d uploads, %d bytes and the hash %x", count, bytes, sum)
	}
	return nil
}
