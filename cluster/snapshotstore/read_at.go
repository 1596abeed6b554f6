package snapshotstore

import (
	"io"
	"path"
	"sort"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// piece is a contiguous range of a file that appears in a snapshot's stream at [start, end).
type piece struct {
	name       string // relative to the snapshot's directory
	offset     int64
	start, end int64
}

func (l *layout) pieces() (all []piece) {
	var at, written int64
	for _, p := range l.parts {
		name, ranges := path.Join(filesDir, p.file), p.ranges
		if p.file == "" {
			name, ranges = streamFile, [][2]int64{{written, written + p.bytes}}
			written += p.bytes
		}
		for _, r := range ranges {
			all = append(all, piece{name, r[0], at, at + r[1] - r[0]})
			at += r[1] - r[0]
		}
	}
	return all
}

// ReadAt reads from any offset of the stream, without verifying a checksum or affecting Read.
func (r *reader) ReadAt(b []byte, off int64) (n int, err error) {
	if r.pieces == nil {
		l, _ := decodeLayout(r.layout) // newReader has accepted it
		r.pieces = l.pieces()
	}
	first := sort.Search(len(r.pieces), func(i int) bool { return r.pieces[i].end > off })
	for _, p := range r.pieces[first:] {
		f, err := vfs.Open(r.store.fs, path.Join(r.dir, p.name))
		if err != nil {
			return n, err
		}
		read, err := f.ReadAt(b[n:min(int64(len(b)), p.end-off)], p.offset+max(off-p.start, 0))
		_ = f.Close() // read-only, so Close cannot lose data
		n += read
		if err != nil || n == len(b) {
			return n, err
		}
	}
	return n, io.EOF
}
