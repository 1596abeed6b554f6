package clientsession

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"
	"encoding/binary"
	"math"
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// A ticket consists of three unsigned varints, which are the queue, the sequence and the count of
// requeues, and an AES-GCM tag for an empty message. The sequence and the count form the nonce, so a
// nonce recurs only with the same tag.
const (
	keyBytes   = 16
	nonceBytes = 12
	tagBytes   = 12
)

// TicketBuffer is the memory for one ticket, and for the nonce behind it.
type TicketBuffer [2*binary.MaxVarintLen64 + binary.MaxVarintLen32 + tagBytes + nonceBytes]byte

// signer issues the tickets of one key. Safe for concurrent use.
type signer struct {
	queue uint64
	gcm   cipher.AEAD
}

func newSigner(s *fsm.Source) signer {
	var key [keyBytes]byte
	copy(key[:], s.Key)
	block, _ := aes.NewCipher(key[:])                   // fails only for another length
	gcm, _ := cipher.NewGCMWithTagSize(block, tagBytes) // likewise
	return signer{s.Queue, gcm}
}

// Ticket returns the ticket of a delivery, in the buffer b.
func (s *signer) Ticket(b *TicketBuffer, d fsm.KeptDelivery) []byte {
	nonce := b[len(b)-nonceBytes:]
	binary.BigEndian.PutUint64(nonce, d.Sequence)
	binary.BigEndian.PutUint32(nonce[8:], d.Requeues)
	ticket := binary.AppendUvarint(b[:0], s.queue)
	ticket = binary.AppendUvarint(ticket, d.Sequence)
	ticket = binary.AppendUvarint(ticket, uint64(d.Requeues))
	return s.gcm.Seal(ticket, nonce, nil, nil)
}

// ParseTicket returns what a ticket claims, which only Verifier.Proves confirms.
func ParseTicket(ticket []byte) (queue uint64, d fsm.KeptDelivery, ok bool) {
	var fields [3]uint64
	for i := range fields {
		var n int
		if fields[i], n = binary.Uvarint(ticket); n <= 0 {
			return 0, d, false
		}
		ticket = ticket[n:]
	}
	d = fsm.KeptDelivery{Sequence: fields[1], Requeues: uint32(fields[2])}
	return fields[0], d, len(ticket) == tagBytes && fields[2] <= math.MaxUint32
}

// Verifier checks tickets against a source of an earlier leadership. Not safe for concurrent use.
type Verifier struct {
	signer signer
	kept   []fsm.KeptDelivery
	buffer TicketBuffer
}

// NewVerifier returns the Verifier of a source.
func NewVerifier(s *fsm.Source) *Verifier { return &Verifier{signer: newSigner(s), kept: s.Kept} }

// Proves reports whether the source's session has received the delivery that a ticket claims.
func (v *Verifier) Proves(ticket []byte, d fsm.KeptDelivery) bool {
	if i, found := slices.BinarySearchFunc(v.kept, d, bySequence); found && v.kept[i] == d {
		return true
	}
	return subtle.ConstantTimeCompare(ticket, v.signer.Ticket(&v.buffer, d)) == 1
}

func bySequence(a, b fsm.KeptDelivery) int { return cmp.Compare(a.Sequence, b.Sequence) }
