package backupfile

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash"
	"io"
)

// Writer wraps an export in a backup file. The file is valid only after Close has returned nil.
type Writer struct {
	to        io.Writer
	frame     []byte // room for a head, followed by the payload that has not been written yet
	offset    uint64
	digest    hash.Hash
	announced uint64 // Header.ExportBytes
	exported  uint64
	err       error // the first error of to
}

// NewWriter writes the start of a backup.
func NewWriter(to io.Writer, h Header) (*Writer, error) {
	encoded, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	w := &Writer{to: to, frame: make([]byte, headBytes, headBytes+maxPayloadBytes), digest: sha256.New(),
		announced: h.ExportBytes}
	w.emit(preamble(formatVersion))
	w.frame = append(w.frame, encoded...)
	return w, w.flush(headerFrame)
}

// Write appends a part of the export.
func (w *Writer) Write(b []byte) (n int, err error) {
	for n < len(b) && w.err == nil {
		part := min(len(b)-n, headBytes+maxPayloadBytes-len(w.frame))
		w.frame, n = append(w.frame, b[n:n+part]...), n+part
		if len(w.frame) == headBytes+maxPayloadBytes {
			_ = w.flush(dataFrame) // sets w.err
		}
	}
	w.exported += uint64(n)
	return n, w.err
}

// Close completes the backup. It fails if the export does not have the size that the header gives.
// It does not close the underlying writer.
func (w *Writer) Close() error {
	if w.exported != w.announced {
		return fmt.Errorf("the export has %d bytes instead of %d", w.exported, w.announced)
	}
	if len(w.frame) > headBytes {
		_ = w.flush(dataFrame) // sets w.err
	}
	w.frame = w.digest.Sum(w.frame)
	return w.flush(endFrame)
}

// Abort ends an unfinished backup with its cause, which a Reader reports with ErrAborted. It does
// nothing if the underlying writer has failed.
func (w *Writer) Abort(cause error) {
	w.frame = fmt.Appendf(w.frame[:headBytes], "%.2000s", cause)
	_ = w.flush(failureFrame) // without this frame, the backup is still seen to be truncated
}

// flush writes the buffered payload as one frame.
func (w *Writer) flush(kind frameKind) error {
	head, payload := w.frame[:headBytes], w.frame[headBytes:]
	head[0] = byte(kind)
	bigEndian.PutUint32(head[1:], uint32(len(payload)))
	bigEndian.PutUint32(head[5:], checksum(payload))
	bigEndian.PutUint32(head[9:], headChecksum(w.offset, head))
	w.emit(w.frame)
	w.frame = head
	return w.err
}

func (w *Writer) emit(b []byte) {
	if w.err == nil {
		w.digest.Write(b)
		w.offset += uint64(len(b))
		_, w.err = w.to.Write(b)
	}
}
