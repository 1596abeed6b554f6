package store

import (
	"encoding/binary"
	"hash/crc32"
	"math"
)

// Record is a message as stored in a file: its immutable content and its sequence number in the
// queue.
type Record struct {
	Sequence         uint64
	Hash             uint64
	ID               [2]uint64
	Transient        bool
	Priority         uint8
	Deaths           uint8 // number of leading x-death entries added by this cluster, not by a client
	Expires          int64 // expiry time in Unix ms; 0 means never
	Came             int64 // arrival time in Unix ms; 0 if not recorded
	Exchange         string
	RoutingKey       string
	Properties, Body []byte
	Reference        Reference // if its Segment is not 0, it is stored instead of Body, which must be empty
}

const (
	frameHeaderSize  = 8  // payload length and checksum
	recordHeaderSize = 42 // fixed part of a record's payload
	extraBytes       = 10 // size of the optional expiry time, priority and death count
	arrivalBytes     = 8  // size of the optional arrival time
	blockHeaderSize  = 16 // fixed part of an index block's payload
	entryBytes       = 32
	// maxFrame is the largest payload length that a frame may declare. It leaves ample margin above
	// the largest body plus properties.
	maxFrame = 1 << 30

	kindRecord    = 1
	kindIndex     = 2
	kindReference = 3

	flagTransient = 1
	flagExtra     = 2
	flagArrival   = 4
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	little     = binary.LittleEndian
)

// checksum is the CRC-32C of b.
func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// FrameSize returns the size of the record's frame in bytes.
func (r *Record) FrameSize() int64 {
	body := len(r.Body)
	if r.Reference.Segment != 0 {
		body = ReferenceBytes
	}
	return FrameSize(len(r.Exchange)+len(r.RoutingKey)+len(r.Properties)+body, r.hasExtra(), r.Came != 0)
}

// FrameSize returns the frame size of a record whose names, properties and body take content bytes.
// extra says that it has a priority, an expiry time or deaths, and arrival that it has an arrival
// time.
func FrameSize(content int, extra, arrival bool) int64 {
	size := int64(frameHeaderSize + recordHeaderSize + content)
	if extra {
		size += extraBytes
	}
	if arrival {
		size += arrivalBytes
	}
	return size
}

// AppendFrame appends the record's frame to b. Exchange and RoutingKey must not exceed 65,535
// bytes; commands limit them to 255.
func (r *Record) AppendFrame(b []byte) []byte {
	return sealFrame(append(r.appendFields(b), r.Body...), len(b))
}

// AppendHead appends the record's frame without its last field, the body, so that the caller can
// write a large body without copying it.
func (r *Record) AppendHead(b []byte) []byte {
	start := len(b)
	b = r.appendFields(b)
	fields := b[start+frameHeaderSize:]
	little.PutUint32(b[start:], uint32(len(fields)+len(r.Body)))
	little.PutUint32(b[start+4:], crc32.Update(checksum(fields), castagnoli, r.Body))
	return b
}

// appendFields appends an empty frame header and everything that precedes the body.
func (r *Record) appendFields(b []byte) []byte {
	start := len(b)
	b = append(b, make([]byte, frameHeaderSize+recordHeaderSize)...)
	p := b[start+frameHeaderSize:]
	p[0] = kindRecord
	if r.Transient {
		p[1] = flagTransient
	}
	little.PutUint16(p[2:], uint16(len(r.Exchange)))
	little.PutUint16(p[4:], uint16(len(r.RoutingKey)))
	little.PutUint32(p[6:], uint32(len(r.Properties)))
	little.PutUint64(p[10:], r.Sequence)
	little.PutUint64(p[18:], r.Hash)
	little.PutUint64(p[26:], r.ID[0])
	little.PutUint64(p[34:], r.ID[1])
	if r.hasExtra() {
		p[1] |= flagExtra
		b = appendExtra(b, r.Expires, r.Priority, r.Deaths)
	}
	if r.Came != 0 {
		b[start+frameHeaderSize+1] |= flagArrival
		b = little.AppendUint64(b, uint64(r.Came))
	}
	b = append(b, r.Exchange...)
	b = append(b, r.RoutingKey...)
	b = append(b, r.Properties...)
	if r.Reference.Segment != 0 {
		b[start+frameHeaderSize] = kindReference
		b = r.Reference.append(b)
	}
	return b
}

func (r *Record) hasExtra() bool { return r.Priority != 0 || r.Expires != 0 || r.Deaths != 0 }

func appendExtra(b []byte, expires int64, priority, deaths uint8) []byte {
	return append(little.AppendUint64(b, uint64(expires)), priority, deaths)
}

// cutExtra decodes the output of appendExtra at the start of b. ok is false if b is too short or
// all values are zero, which the encoder never writes.
func cutExtra(b []byte) (expires int64, priority, deaths uint8, rest []byte, ok bool) {
	if len(b) < extraBytes {
		return 0, 0, 0, b, false
	}
	expires, priority, deaths = int64(little.Uint64(b)), b[8], b[9]
	return expires, priority, deaths, b[extraBytes:], expires != 0 || priority != 0 || deaths != 0
}

// cutArrival decodes an arrival time at the start of b. ok is false if b is too short or the time
// is zero, which the encoder never writes.
func cutArrival(b []byte) (arrival int64, rest []byte, ok bool) {
	if len(b) < arrivalBytes {
		return 0, b, false
	}
	arrival = int64(little.Uint64(b))
	return arrival, b[arrivalBytes:], arrival != 0
}

// sealFrame fills in the length and checksum of the frame b[start:].
func sealFrame(b []byte, start int) []byte {
	payload := b[start+frameHeaderSize:]
	little.PutUint32(b[start:], uint32(len(payload)))
	little.PutUint32(b[start+4:], checksum(payload))
	return b
}

// openFrame verifies the frame at the start of b and returns its payload. If the frame is invalid,
// problem describes why.
func openFrame(b []byte) (payload []byte, problem string) {
	if len(b) < frameHeaderSize {
		return nil, "the file ends inside a frame header"
	}
	length := little.Uint32(b)
	if length == 0 || length > maxFrame {
		return nil, "invalid frame length"
	}
	if uint64(len(b)-frameHeaderSize) < uint64(length) {
		return nil, "the file ends inside a frame"
	}
	payload = b[frameHeaderSize : frameHeaderSize+int(length)]
	if checksum(payload) != little.Uint32(b[4:]) {
		return nil, "frame checksum mismatch"
	}
	return payload, ""
}

// DecodeFrame decodes the record at the start of b into r and returns the frame's size. The
// record's slices and strings alias b, which must not change afterwards. If the frame is not a
// valid record with its body, problem describes why.
func DecodeFrame(b []byte, r *Record) (size int, problem string) { return decodeFrame(b, r, false) }

// DecodeStored is like DecodeFrame, but also accepts a record that refers to its body.
func DecodeStored(b []byte, r *Record) (size int, problem string) { return decodeFrame(b, r, true) }

// DecodeHead decodes the output of AppendHead, and reports whether it could. It cannot verify the
// checksum, which covers the body too.
func DecodeHead(b []byte, r *Record) bool {
	if len(b) <= frameHeaderSize {
		return false
	}
	_, problem := decodePayload(b[frameHeaderSize:], r, false)
	return problem == ""
}

func decodeFrame(b []byte, r *Record, mayRefer bool) (size int, problem string) {
	p, problem := openFrame(b)
	if problem != "" {
		return 0, problem
	}
	return decodePayload(p, r, mayRefer)
}

func decodePayload(p []byte, r *Record, mayRefer bool) (size int, problem string) {
	refers := mayRefer && p[0] == kindReference
	if p[0] != kindRecord && !refers || len(p) < recordHeaderSize {
		return 0, "expected a record frame"
	}
	exchange, key, properties := int(little.Uint16(p[2:])), int(little.Uint16(p[4:])), int(little.Uint32(p[6:]))
	names := p[recordHeaderSize:]
	var expires, arrival int64
	var priority, deaths uint8
	ok := true
	if p[1]&flagExtra != 0 {
		expires, priority, deaths, names, ok = cutExtra(names)
	}
	if ok && p[1]&flagArrival != 0 {
		arrival, names, ok = cutArrival(names)
	}
	if !ok {
		return 0, "record has an invalid optional field"
	}
	if exchange+key+properties > len(names) {
		return 0, "record field lengths exceed the frame"
	}
	// Each field is assigned, because the copy of a composite literal stalls the CPU.
	r.Sequence, r.Hash = little.Uint64(p[10:]), little.Uint64(p[18:])
	r.ID[0], r.ID[1] = little.Uint64(p[26:]), little.Uint64(p[34:])
	r.Transient, r.Priority, r.Deaths = p[1]&flagTransient != 0, priority, deaths
	r.Expires, r.Came = expires, arrival
	r.Reference = Reference{}
	r.Exchange, r.RoutingKey = aliasString(names[:exchange]), aliasString(names[exchange:exchange+key])
	rest := names[exchange+key:]
	r.Properties, r.Body = rest[:properties:properties], rest[properties:len(rest):len(rest)]
	if refers {
		if len(r.Body) != ReferenceBytes || decodeReference(r.Body).Segment == 0 {
			return 0, "record has an invalid reference"
		}
		r.Body, r.Reference = nil, decodeReference(r.Body)
	}
	return frameHeaderSize + len(p), ""
}

// Claims returns the sequence number and hash stored in a record frame without verifying its
// checksum, so either may be corrupt. ok is false if the frame is too short.
func Claims(frame []byte) (sequence, hash uint64, ok bool) {
	if len(frame) < frameHeaderSize+recordHeaderSize {
		return 0, 0, false
	}
	p := frame[frameHeaderSize:]
	return little.Uint64(p[10:]), little.Uint64(p[18:]), true
}

// ClaimedID is like Claims for the message ID. It returns the zero value if the frame is too short.
func ClaimedID(frame []byte) (id [2]uint64) {
	if len(frame) < frameHeaderSize+recordHeaderSize {
		return id
	}
	p := frame[frameHeaderSize:]
	return [2]uint64{little.Uint64(p[26:]), little.Uint64(p[34:])}
}

// Entry is a record's entry in an index block.
type Entry struct {
	Sequence  uint64
	Hash      uint64
	Offset    int64
	Length    uint32 // size of the frame in bytes
	Body      uint32 // size of the message body in bytes
	Transient bool
	Priority  uint8
	Expires   int64
	Came      int64
	Segment   uint32 // the linked segment that holds the body; 0 if the record does
}

// Entry returns the record's index entry, with Offset and Length unset.
func (r *Record) Entry() Entry {
	return Entry{Sequence: r.Sequence, Hash: r.Hash, Transient: r.Transient, Priority: r.Priority, Expires: r.Expires,
		Came: r.Came, Body: max(uint32(len(r.Body)), r.Reference.Length), Segment: r.Reference.Segment}
}

// Flags stored in the high bits of an encoded entry's offset.
const (
	entryTransient = 1 << 63
	entryExtra     = 1 << 62
	entryArrival   = 1 << 61
	entrySegment   = 1 << 60
)

func appendEntry(b []byte, e Entry) []byte {
	offset := uint64(e.Offset)
	if e.Transient {
		offset |= entryTransient
	}
	extra := e.Priority != 0 || e.Expires != 0
	if extra {
		offset |= entryExtra
	}
	if e.Came != 0 {
		offset |= entryArrival
	}
	if e.Segment != 0 {
		offset |= entrySegment
	}
	b = little.AppendUint64(b, e.Sequence)
	b = little.AppendUint64(b, e.Hash)
	b = little.AppendUint64(b, offset)
	b = little.AppendUint32(b, e.Length)
	b = little.AppendUint32(b, e.Body)
	if extra {
		b = appendExtra(b, e.Expires, e.Priority, 0)
	}
	if e.Came != 0 {
		b = little.AppendUint64(b, uint64(e.Came))
	}
	if e.Segment != 0 {
		b = binary.AppendUvarint(b, uint64(e.Segment))
	}
	return b
}

// parseBlockHeader returns an index block's entry count and the offset of the previous block. If p
// is not a valid index block, problem describes why.
func parseBlockHeader(p []byte) (count uint64, previous int64, problem string) {
	if len(p) < blockHeaderSize || p[0] != kindIndex {
		return 0, 0, "expected an index block frame"
	}
	count = uint64(little.Uint32(p[4:]))
	size, rest := count*entryBytes, uint64(len(p)-blockHeaderSize)
	if rest < size || rest > size+count*(extraBytes+arrivalBytes+binary.MaxVarintLen32) {
		return 0, 0, "index block entry count does not match the block length"
	}
	return count, int64(little.Uint64(p[8:])), ""
}

// decodeBlock appends the entries of an index block that parseBlockHeader has accepted. ok is false
// if the entries do not fill the block exactly.
func decodeBlock(p []byte, into []Entry) (entries []Entry, ok bool) {
	count := little.Uint32(p[4:])
	for p = p[blockHeaderSize:]; count > 0; count-- {
		if len(p) < entryBytes {
			return into, false
		}
		offset := little.Uint64(p[16:])
		e := Entry{
			Sequence: little.Uint64(p), Hash: little.Uint64(p[8:]),
			Offset: int64(offset &^ (entryTransient | entryExtra | entryArrival | entrySegment)), Transient: offset&entryTransient != 0,
			Length: little.Uint32(p[24:]), Body: little.Uint32(p[28:]),
		}
		p = p[entryBytes:]
		if offset&entryExtra != 0 {
			if e.Expires, e.Priority, _, p, ok = cutExtra(p); !ok {
				return into, false
			}
		}
		if offset&entryArrival != 0 {
			if e.Came, p, ok = cutArrival(p); !ok {
				return into, false
			}
		}
		if offset&entrySegment != 0 {
			number, n := binary.Uvarint(p)
			if number == 0 || number > math.MaxUint32 {
				return into, false
			}
			e.Segment, p = uint32(number), p[n:]
		}
		into = append(into, e)
	}
	return into, len(p) == 0
}

// FrameHead is the size of a frame header, which is all that FrameLength needs.
const FrameHead = frameHeaderSize

// FrameLength returns the total frame size that a header declares. It does not validate the header.
func FrameLength(head []byte) int64 { return frameHeaderSize + int64(little.Uint32(head)) }
