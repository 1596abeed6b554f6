package snapshotstore

import (
	"bufio"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	readBuffer = 256 << 10
	// maxReadGap is the largest gap between two ranges, in bytes, that the reader reads through
	// instead of seeking.
	maxReadGap = 64 << 10
	// maxOpenFiles is the number of linked files that a reader keeps open, because the parts of a
	// snapshot may alternate between a few files.
	maxOpenFiles = 16
)

// reader reads a snapshot as one stream. Only Referred is safe for concurrent use.
type reader struct {
	store   *Store
	id      string
	dir     string
	parts   []part          // unread parts; the first may be partly read
	layout  []byte          // encoded
	pieces  []piece         // decoded from layout by the first ReadAt
	files   map[string]bool // base names of the linked files
	stream  vfs.File
	size    int64  // size of the stream file
	left    int64  // unread bytes of the stream file
	sum     uint32 // checksum of the stream file so far
	want    uint32
	open    map[string]vfs.File // linked files by base name
	bufSize int                 // size of buf in bytes
	buf     *bufio.Reader
	at, end int64 // the range of the current part's file that buf has yet to return
	closed  bool
}

func (s *Store) newReader(meta *raft.SnapshotMeta) (*reader, error) {
	dir := path.Join(s.dir, meta.ID)
	name := path.Join(dir, layoutFile)
	body, err := s.readSealed(name, layoutMagic)
	if err != nil {
		return nil, err
	}
	l, ok := decodeLayout(body)
	if !ok {
		return nil, &ErrDamaged{name, sealedHeaderSize, "the layout is malformed"}
	}
	r := &reader{store: s, id: meta.ID, dir: dir, parts: l.parts, layout: body, want: l.sum, files: make(map[string]bool),
		open: make(map[string]vfs.File), bufSize: int(min(meta.Size, readBuffer))}
	var size, streamed int64
	for _, p := range l.parts {
		size += p.size()
		streamed += p.bytes
		if p.file != "" {
			r.files[p.file] = true
		}
	}
	r.size, r.left = streamed, streamed
	if size != meta.Size {
		return nil, &ErrDamaged{name, sealedHeaderSize, fmt.Sprintf("the layout describes %d bytes, but the snapshot size is %d", size, meta.Size)}
	}
	if r.stream, err = s.fs.OpenFile(path.Join(dir, streamFile), os.O_RDONLY, 0); err != nil {
		return nil, fmt.Errorf("open snapshot: %w", err)
	}
	if info, err := r.stream.Stat(); err != nil || info.Size() != streamed {
		r.stream.Close()
		if err == nil {
			err = &ErrDamaged{path.Join(dir, streamFile), info.Size(), fmt.Sprintf("wrong file size, expected %d bytes", streamed)}
		}
		return nil, err
	}
	return r, nil
}

// Name returns the snapshot's directory.
func (r *reader) Name() string { return r.dir }

// Referred returns the path of a linked file, and whether the snapshot refers to a file of that
// name.
func (r *reader) Referred(name string) (string, bool) {
	return path.Join(r.dir, filesDir, name), r.files[name]
}

// Read implements io.Reader by concatenating the snapshot's parts.
func (r *reader) Read(b []byte) (int, error) {
	for len(r.parts) > 0 && len(b) > 0 {
		p := &r.parts[0]
		if p.bytes == 0 && len(p.ranges) == 0 {
			r.parts = r.parts[1:]
			continue
		}
		if p.file == "" {
			return r.readStream(p, b)
		}
		return r.readRange(p, b)
	}
	if len(b) == 0 {
		return 0, nil
	}
	return 0, io.EOF
}

// readStream reads from the stream file. On a checksum mismatch it withholds the final bytes, so
// that a node receiving the snapshot cannot mistake it for complete.
func (r *reader) readStream(p *part, b []byte) (int, error) {
	name := path.Join(r.dir, streamFile)
	n, err := r.stream.Read(b[:min(int64(len(b)), p.bytes)])
	p.bytes -= int64(n)
	r.left -= int64(n)
	r.sum = crc32.Update(r.sum, castagnoli, b[:n])
	if r.left == 0 && r.sum != r.want {
		return 0, &ErrDamaged{name, 0, "checksum mismatch"}
	}
	return n, classifyReadError(n, err, name, r.size-r.left)
}

func (r *reader) readRange(p *part, b []byte) (int, error) {
	from, to := p.ranges[0][0], p.ranges[0][1]
	if r.at == r.end {
		if err := r.seek(p); err != nil {
			return 0, err
		}
	}
	n := 0
	skipped, err := r.buf.Discard(int(from - r.at))
	r.at += int64(skipped)
	if err == nil {
		n, err = r.buf.Read(b[:min(int64(len(b)), to-from)])
	}
	r.at += int64(n)
	p.ranges[0][0] += int64(n)
	if p.ranges[0][0] == to {
		p.ranges = p.ranges[1:]
	}
	if err == nil {
		return n, nil
	}
	return n, classifyReadError(n, err, path.Join(r.dir, filesDir, p.file), r.at)
}

// seek makes buf read the part's next range and the ranges that closely follow it, but no further.
func (r *reader) seek(p *part) error {
	f, err := r.openLinked(p.file)
	if err != nil {
		return err
	}
	r.at, r.end = p.ranges[0][0], p.ranges[0][1]
	for _, next := range p.ranges[1:] {
		if next[0]-r.end > maxReadGap {
			break
		}
		r.end = next[1]
	}
	if r.buf == nil {
		r.buf = bufio.NewReaderSize(nil, r.bufSize)
	}
	r.buf.Reset(io.NewSectionReader(f, r.at, r.end-r.at))
	return nil
}

func (r *reader) openLinked(base string) (vfs.File, error) {
	if f := r.open[base]; f != nil {
		return f, nil
	}
	if len(r.open) == maxOpenFiles {
		r.closeLinked()
	}
	name := path.Join(r.dir, filesDir, base)
	f, err := r.store.fs.OpenFile(name, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &ErrDamaged{name, 0, "the file is missing"}
	} else if err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	r.open[base] = f
	return f, nil
}

func (r *reader) closeLinked() {
	for _, f := range r.open {
		_ = f.Close() // read-only, so Close cannot lose data
	}
	clear(r.open)
}

// classifyReadError turns a failed read or a premature end of file into an *ErrDamaged.
func classifyReadError(n int, err error, name string, at int64) error {
	if err == nil || err == io.EOF && n > 0 {
		return nil
	}
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return &ErrDamaged{name, at, err.Error()}
}

// Close closes the reader's files and allows the snapshot to be removed again.
func (r *reader) Close() error {
	if r.closed {
		return nil
	}
	r.closed = true
	err := r.stream.Close()
	r.closeLinked()
	r.store.release(r.id)
	return err
}
