package spool

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"
	"strconv"
	"sync"
	"syscall"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// ErrFull reports that a spool without files has reached Options.MemoryBytes.
var ErrFull = errors.New("too many entries are queued in memory")

var errClosed = errors.New("the spool is closed")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// headerBytes is the size of the index, term and length that precede an entry in a file.
const headerBytes = 3 * 8

// Entry is a log entry.
type Entry struct {
	Index, Term uint64
	Data        []byte
}

// Options configures a Spool.
type Options struct {
	// Files and Dir locate the temporary files. If Files is nil, all entries stay in memory.
	Files vfs.FS
	Dir   string
	// MemoryBytes is the size at which the entries in memory are moved to a file.
	MemoryBytes int
	// Free returns the free disk space in bytes. Nil means unlimited space.
	Free func() (uint64, error)
}

// Spool is a first-in, first-out queue of entries. After an error it discards all entries, and Next
// and Err return that error. It is safe for concurrent use.
type Spool struct {
	opt Options

	mu      sync.Mutex // guards the fields below
	files   []file     // the older entries
	created int        // files created so far
	tail    []Entry    // the newer entries
	bytes   int        // size that tail would have in a file
	err     error
}

type file struct {
	name  string
	bytes int
	sum   uint32
}

// New returns an empty spool. Only one spool may use a directory at a time.
func New(opt Options) *Spool { return &Spool{opt: opt} }

// RemoveFiles removes the directory of a spool, such as one that a crashed process left.
func RemoveFiles(files vfs.FS, dir string) {
	if _, err := files.Stat(dir); err == nil {
		_ = files.RemoveAll(dir) // a file that remains is overwritten by the next spool
	}
}

// Add appends an entry. The caller must not modify its data afterwards.
func (s *Spool) Add(e Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return
	}
	s.tail, s.bytes = append(s.tail, e), s.bytes+headerBytes+len(e.Data)
	switch {
	case s.bytes < s.opt.MemoryBytes:
	case s.opt.Files == nil:
		s.fail(ErrFull)
	default:
		if err := s.writeTail(); err != nil {
			s.fail(fmt.Errorf("store log entries in %s: %w", s.opt.Dir, err))
		}
	}
}

// Next removes and returns the oldest entries, about MemoryBytes at most. It returns none if the
// spool is empty.
func (s *Spool) Next() ([]Entry, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.files) == 0 {
		entries := s.tail
		s.tail, s.bytes = nil, 0
		return entries, s.err
	}
	f := s.files[0]
	s.files = s.files[1:]
	entries, err := s.read(f)
	if err != nil {
		s.fail(fmt.Errorf("read log entries from %s: %w", f.name, err))
		return nil, s.err
	}
	_ = s.opt.Files.Remove(f.name) // Close removes the directory
	return entries, nil
}

// Bytes returns the size of the queued entries.
func (s *Spool) Bytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	total := int64(s.bytes)
	for _, f := range s.files {
		total += int64(f.bytes)
	}
	return total
}

// Err returns the error that made the spool discard its entries, or nil.
func (s *Spool) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Close discards all entries and removes the files.
func (s *Spool) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.fail(errClosed)
	}
}

func (s *Spool) fail(err error) {
	s.err, s.files, s.tail, s.bytes = err, nil, nil, 0
	if s.created > 0 {
		RemoveFiles(s.opt.Files, s.opt.Dir)
	}
}

// writeTail moves the entries in memory to a new file. It leaves as much disk space as it takes,
// because the Raft log needs that for the next entries.
func (s *Spool) writeTail() error {
	if s.opt.Free != nil {
		if free, err := s.opt.Free(); err == nil && free < 2*uint64(s.bytes) {
			return syscall.ENOSPC
		}
	}
	s.created++
	if err := s.opt.Files.MkdirAll(s.opt.Dir, 0o700); err != nil {
		return err
	}
	name := path.Join(s.opt.Dir, strconv.Itoa(s.created))
	f, err := vfs.Create(s.opt.Files, name)
	if err != nil {
		return err
	}
	sum := crc32.New(castagnoli)
	w := bufio.NewWriterSize(io.MultiWriter(f, sum), 256<<10)
	var header [headerBytes]byte
	for _, e := range s.tail {
		binary.BigEndian.PutUint64(header[0:], e.Index)
		binary.BigEndian.PutUint64(header[8:], e.Term)
		binary.BigEndian.PutUint64(header[16:], uint64(len(e.Data)))
		_, _ = w.Write(header[:]) // Flush reports the first error
		_, _ = w.Write(e.Data)
	}
	if err := errors.Join(w.Flush(), f.Close()); err != nil {
		return err
	}
	s.files = append(s.files, file{name, s.bytes, sum.Sum32()})
	s.tail, s.bytes = nil, 0
	return nil
}

// read returns a file's entries. It checks the file against the checksum kept in memory first, so
// it decodes only bytes that writeTail wrote.
func (s *Spool) read(f file) ([]Entry, error) {
	in, err := vfs.Open(s.opt.Files, f.name)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	b := make([]byte, f.bytes)
	if _, err := io.ReadFull(in, b); err != nil {
		return nil, err
	}
	if crc32.Checksum(b, castagnoli) != f.sum {
		return nil, errors.New("checksum mismatch")
	}
	var entries []Entry
	for len(b) > 0 {
		end := headerBytes + binary.BigEndian.Uint64(b[16:])
		// Copy the data, or one message that the state retains would keep the whole file in memory.
		entries = append(entries, Entry{Index: binary.BigEndian.Uint64(b), Term: binary.BigEndian.Uint64(b[8:]),
			Data: append([]byte(nil), b[headerBytes:end]...)})
		b = b[end:]
	}
	return entries, nil
}
