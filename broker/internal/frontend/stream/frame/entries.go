package frame

// Entries is the list in a Publish, which Decode has checked. A copy is an independent cursor.
type Entries struct {
	b         []byte
	hasFilter bool
}

// Entry is a message or a sub-batch. Its slices share the frame's memory.
type Entry struct {
	ID     uint64
	Filter []byte // nil for none
	// Messages and Size are what a sub-batch declares. Size counts four bytes before each message.
	Messages, Size int
	IsBatch        bool

	codec  codec
	stored []byte // a single message includes its size
}

// StoredSize is Size plus the filter value, which is stored with each message.
func (e *Entry) StoredSize() int { return e.Size + e.Messages*len(e.Filter) }

func (f *fields) entries(version uint16) Entries {
	count := f.uint32()
	all := Entries{f.b, version == 2}
	// Entries beyond the count are valid, as in RabbitMQ, whose client for .NET can send them.
	for e := new(Entry); (count > 0 || len(f.b) > 0) && !f.failed; count -= min(count, 1) {
		f.entry(all.hasFilter, e)
	}
	return all
}

func (f *fields) entry(hasFilter bool, e *Entry) {
	*e = Entry{ID: f.uint64(), Messages: 1}
	if hasFilter {
		e.Filter = f.text()
	}
	switch {
	case len(f.b) < 4:
		f.fail()
	case f.b[0]&0x80 == 0:
		e.stored = f.take(4 + uint64(be.Uint32(f.b)))
		e.Size = len(e.stored)
	default:
		e.IsBatch, e.codec, e.Messages = true, codec(f.uint8()>>4&7), int(f.uint16())
		e.Size = int(min(f.uint32(), MaxUnpacked+1))
		e.stored = f.take(uint64(f.uint32()))
	}
}

// Next reads the next entry into e, and reports whether there was one.
func (l *Entries) Next(e *Entry) bool {
	if len(l.b) == 0 {
		return false
	}
	f := fields{b: l.b}
	f.entry(l.hasFilter, e)
	l.b = f.b
	return !f.failed
}

// Size returns the bytes of the remaining entries.
func (l Entries) Size() int { return len(l.b) }

// CopyTo returns the same entries in the memory of buffer, whose capacity is at least Size.
func (l Entries) CopyTo(buffer []byte) Entries {
	return Entries{append(buffer[:0], l.b...), l.hasFilter}
}
