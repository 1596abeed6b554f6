package stablestore

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"syscall"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// The copy file has two slots that are written alternately, so a torn write cannot corrupt the
// latest acknowledged values. A new file gets both slots written before anything is acknowledged,
// so a file with only one slot never held acknowledged values.
//
// A slot consists of the magic string (8 bytes), a sequence number (8), the body length (4), a
// CRC-32C (4) and the body, a JSON object of all values. Integers are little-endian.
const (
	slotMagic      = "WARRSTC1" // the last character is the format version
	slotHeaderSize = 24         // bytes before the body
	slotSize       = 4096       // bytes; the values need only a few hundred
)

// sideCopy is the file that duplicates all values of the database. It is not safe for concurrent
// use.
type sideCopy struct {
	file       vfs.File
	sequence   uint64            // sequence number of the newest slot
	values     map[string][]byte // values in the newest slot
	maybeStale bool              // a slot is corrupt, so values may be out of date
}

func openCopy(fs vfs.FS, name string) (*sideCopy, error) {
	f, err := fs.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	data := make([]byte, 2*slotSize)
	n, err := f.ReadAt(data, 0)
	if errors.Is(err, syscall.EIO) { // treat an unreadable file as corrupt
		n, err = len(data), nil
	}
	if err != nil && !errors.Is(err, io.EOF) {
		_ = f.Close()
		return nil, err
	}
	c := &sideCopy{file: f}
	for slot := 0; slot*slotSize < n; slot++ {
		sequence, values, ok := decodeSlot(data[slot*slotSize : min(n, (slot+1)*slotSize)])
		switch {
		case !ok:
			c.maybeStale = true
		case sequence > c.sequence:
			c.sequence, c.values = sequence, values
		}
	}
	if c.sequence == 0 && n <= slotSize {
		c.maybeStale = false // a crash interrupted the file's creation
	}
	return c, nil
}

// write makes values durable. It does nothing if the file is intact and already holds them.
func (c *sideCopy) write(values map[string][]byte) error {
	fresh := c.sequence == 0
	if !fresh && !c.maybeStale && maps.EqualFunc(c.values, values, bytes.Equal) {
		return nil
	}
	err := c.writeSlot(values)
	if err == nil && fresh {
		err = c.writeSlot(values)
	}
	if err == nil {
		c.values, c.maybeStale = values, false
	}
	return err
}

// writeSlot overwrites and syncs the older slot.
func (c *sideCopy) writeSlot(values map[string][]byte) error {
	b, err := encodeSlot(c.sequence+1, values)
	if err != nil {
		return err
	}
	if _, err := c.file.WriteAt(b, int64(c.sequence%2)*slotSize); err != nil {
		return err
	}
	if err := c.file.Sync(); err != nil {
		return err
	}
	c.sequence++
	return nil
}

func encodeSlot(sequence uint64, values map[string][]byte) ([]byte, error) {
	body, err := json.Marshal(values)
	if err != nil {
		return nil, err
	}
	if slotHeaderSize+len(body) > slotSize {
		return nil, fmt.Errorf("stable store: values of %d bytes exceed the maximum of %d", len(body), slotSize-slotHeaderSize)
	}
	b := append(make([]byte, 0, slotSize), slotMagic...)
	b = binary.LittleEndian.AppendUint64(b, sequence)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(body)))
	b = binary.LittleEndian.AppendUint32(b, 0)
	b = append(b, body...)
	binary.LittleEndian.PutUint32(b[20:], slotSum(b))
	return b, nil
}

// slotSum returns the checksum of a slot, which covers every byte except the checksum field.
func slotSum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:20], castagnoli), castagnoli, b[slotHeaderSize:])
}

func decodeSlot(b []byte) (sequence uint64, values map[string][]byte, ok bool) {
	if len(b) < slotHeaderSize || string(b[:8]) != slotMagic {
		return 0, nil, false
	}
	length := uint64(binary.LittleEndian.Uint32(b[16:]))
	if length > uint64(len(b)-slotHeaderSize) {
		return 0, nil, false
	}
	b = b[:slotHeaderSize+int(length)]
	if binary.LittleEndian.Uint32(b[20:]) != slotSum(b) || json.Unmarshal(b[slotHeaderSize:], &values) != nil {
		return 0, nil, false
	}
	return binary.LittleEndian.Uint64(b[8:]), values, true
}
