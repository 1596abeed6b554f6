package msgstore

import (
	"encoding/binary"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

// headChecksum covers what precedes a group's record. The totals of a queue are not enough, because
// they leave out whether a message is transient.
func headChecksum(head []byte) uint64 { return digest.Bytes(0, head) }

// verifyGroup decodes a group, and verifies its checksum if it has one. Apply does not, so that all
// nodes of a feature level accept the same commands.
func verifyGroup(g *group, b []byte, limits Limits) error {
	if _, err := g.decode(b, limits); err != nil {
		return err
	}
	length, n := binary.Uvarint(b)
	if sum := g.record.Sequence; sum != 0 && sum != headChecksum(b[:n+int(length)]) {
		return errMalformedGroup
	}
	return nil
}
