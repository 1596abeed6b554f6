package snapshotstore

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path"

	"github.com/hashicorp/raft"
)

// A sealed file consists of a magic string (8 bytes), the body length (8), the body's CRC-32C (4)
// and the body. Integers are little-endian.
const (
	metaMagic        = "WRNSNM\x00\x01" // the last byte is the format version
	layoutMagic      = "WRNSNL\x00\x02"
	sealedHeaderSize = 20
	maxSealed        = 1 << 30
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrDamaged is the error for a corrupt snapshot. It identifies the file and the offset.
type ErrDamaged struct {
	File   string
	Offset int64
	What   string
}

// Referred reports whether the corrupt file is one that the state machine linked into the snapshot.
// Later snapshots may link the same file.
func (e *ErrDamaged) Referred() bool { return path.Base(path.Dir(e.File)) == filesDir }

func (e *ErrDamaged) Error() string {
	return fmt.Sprintf("snapshot file %s is corrupt at offset %d: %s", e.File, e.Offset, e.What)
}

// writeSealed creates and syncs a sealed file.
func (s *Store) writeSealed(name, magic string, body []byte) error {
	b := append(make([]byte, 0, sealedHeaderSize+len(body)), magic...)
	b = binary.LittleEndian.AppendUint64(b, uint64(len(body)))
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(body, castagnoli))
	b = append(b, body...)
	f, err := s.fs.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	if _, err = f.Write(b); err == nil {
		err = f.Sync()
	}
	if closed := f.Close(); err == nil {
		err = closed
	}
	return err
}

// readSealed verifies a sealed file and returns its body.
func (s *Store) readSealed(name, magic string) ([]byte, error) {
	f, err := s.fs.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("open snapshot: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("open snapshot: %w", err)
	}
	if info.Size() > maxSealed {
		return nil, &ErrDamaged{name, 0, "the file is too large"}
	}
	b := make([]byte, info.Size())
	if n, err := io.ReadFull(f, b); err == io.EOF || err == io.ErrUnexpectedEOF {
		return nil, &ErrDamaged{name, int64(n), err.Error()}
	} else if err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	return unseal(name, magic, b)
}

func unseal(name, magic string, b []byte) ([]byte, error) {
	if len(b) < sealedHeaderSize || string(b[:len(magic)]) != magic {
		return nil, &ErrDamaged{name, 0, "invalid file header"}
	}
	body := b[sealedHeaderSize:]
	if binary.LittleEndian.Uint64(b[8:]) != uint64(len(body)) {
		return nil, &ErrDamaged{name, 8, "the body length does not match the header"}
	}
	if binary.LittleEndian.Uint32(b[16:]) != crc32.Checksum(body, castagnoli) {
		return nil, &ErrDamaged{name, sealedHeaderSize, "checksum mismatch"}
	}
	return body, nil
}

func (s *Store) readMeta(id string) (*raft.SnapshotMeta, error) {
	name := path.Join(s.dir, id, metaFile)
	body, err := s.readSealed(name, metaMagic)
	if err != nil {
		return nil, err
	}
	meta := new(raft.SnapshotMeta)
	if err := json.Unmarshal(body, meta); err != nil {
		return nil, &ErrDamaged{name, sealedHeaderSize, err.Error()}
	}
	if meta.ID != id {
		return nil, &ErrDamaged{name, sealedHeaderSize, fmt.Sprintf("the meta file belongs to snapshot %s", meta.ID)}
	}
	return meta, nil
}
