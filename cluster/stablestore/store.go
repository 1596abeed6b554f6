package stablestore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

var (
	keyVoteTerm = []byte("LastVoteTerm")
	keyVoteCand = []byte("LastVoteCand")
	keyVote     = []byte("Vote") // term (8 bytes) followed by the candidate
	keyBoots    = []byte("Boots")
	keyTerm     = []byte("CurrentTerm")
	// keyComplete is set once the database holds all values. A database without it is new, or
	// replaces one that was lost.
	keyComplete = []byte("Whole")
)

// storedKeys lists the keys that the store accepts. Each value starts with a big-endian uint64 that
// never decreases.
var storedKeys = []string{string(keyTerm), string(keyVote), string(keyBoots)}

const (
	databaseFile = "stable.db"
	copyFile     = "copy"
)

// errNotFound must have exactly this text, because Raft compares error strings.
var errNotFound = errors.New("not found")

// DamageError reports that a value is corrupt or missing in both the database and the copy file.
// The node must not vote.
type DamageError struct {
	File string
	Key  string // "" if all values are affected
}

func (e *DamageError) Error() string {
	what := "every value"
	if e.Key != "" {
		what = fmt.Sprintf("%q", e.Key)
	}
	return fmt.Sprintf("%s and its copy file: %s is corrupt or missing in both", e.File, what)
}

// backend is the database that stores the checksummed values. Set is durable when it returns.
type backend interface {
	Set(key, value []byte) error
	Get(key []byte) ([]byte, error)
	Close() error
}

// Store is a raft.StableStore that holds the term, the vote and the boot counter. It is safe for
// concurrent use. After a failed write, every later read and write returns that error.
type Store struct {
	file string

	mu              sync.Mutex // guards the fields below
	db              backend
	copy            *sideCopy         // the file that duplicates the database; nil for an in-memory store
	values          map[string][]byte // the durable values
	pendingVoteTerm []byte            // the vote's term, buffered until Raft also sets the candidate
	err             error
}

var _ raft.StableStore = (*Store)(nil)

// Open opens or creates the store in dir, which must not be shared. existed states that the store
// was opened before, so finding it empty is corruption. Open waits up to 5 s for another process to
// release the database.
//
// Corruption in either file is repaired from the other. If that is impossible, Open returns a
// *DamageError and leaves the stored values untouched.
func Open(fs vfs.FS, dir string, existed bool) (*Store, error) {
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	s := &Store{file: path.Join(dir, databaseFile)}
	if err := s.open(fs, dir, existed); err != nil {
		_ = s.Close()
		return nil, fmt.Errorf("open the stable store %s: %w", s.file, err)
	}
	return s, nil
}

func (s *Store) open(fs vfs.FS, dir string, existed bool) error {
	found, unreadable := readDatabase(s.file)
	if unreadable != nil && !errors.Is(unreadable, errUnreadable) {
		return unreadable
	}
	var err error
	if s.copy, err = openCopy(fs, path.Join(dir, copyFile)); err != nil {
		return err
	}
	if existed && unreadable == nil && len(found) == 0 && s.copy.sequence == 0 {
		return &DamageError{File: s.file}
	}
	if unreadable != nil {
		if err := s.setDatabaseAside(fs, unreadable); err != nil {
			return err
		}
	}
	s.db = found
	if err := s.load(); err != nil {
		return err
	}
	s.db = nil
	for _, dir := range []string{dir, path.Dir(dir)} { // make the copy file's path durable
		if err := fs.SyncDir(dir); err != nil {
			return err
		}
	}
	s.db, err = createDatabase(fs, s.file, found)
	return err
}

// setDatabaseAside renames an unreadable database so that it can be rebuilt from the copy file. It
// returns a *DamageError if the copy file is not intact.
func (s *Store) setDatabaseAside(fs vfs.FS, cause error) error {
	if len(s.copy.values) == 0 || s.copy.maybeStale {
		return errors.Join(&DamageError{File: s.file}, cause)
	}
	aside := s.file + ".damaged"
	for n := 1; ; n++ {
		if _, err := fs.Stat(aside); errors.Is(err, os.ErrNotExist) {
			break
		} else if err != nil {
			return err
		}
		aside = fmt.Sprintf("%s.damaged-%d", s.file, n)
	}
	return fs.Rename(s.file, aside)
}

// load reads the database and the copy, takes the newer version of each value, and repairs
// whichever is out of date.
func (s *Store) load() error {
	complete, _, err := s.read(keyComplete)
	if err != nil {
		return err
	}
	// A new or replaced database must be filled from the copy file, so that file must be intact.
	if complete == nil && s.copy != nil && s.copy.maybeStale {
		return &DamageError{File: s.file}
	}
	s.values = map[string][]byte{}
	stale := map[string]bool{} // keys to rewrite in the database
	for _, key := range storedKeys {
		value, intact, err := s.read([]byte(key))
		if err != nil {
			return err
		}
		var other []byte
		if s.copy != nil {
			other = s.copy.values[key]
		}
		if value == nil && !intact && (other == nil || s.copy.maybeStale) {
			return &DamageError{File: s.file, Key: key}
		}
		if counter(other) > counter(value) || value == nil {
			value, intact = other, other == nil
		}
		if value != nil {
			s.values[key], stale[key] = value, !intact
		}
	}
	if s.copy != nil {
		if err := s.copy.write(s.values); err != nil {
			return err
		}
	}
	for key, value := range s.values {
		if stale[key] {
			if err := s.db.Set([]byte(key), seal([]byte(key), value)); err != nil {
				return err
			}
		}
	}
	if complete == nil {
		return s.db.Set(keyComplete, seal(keyComplete, []byte{1}))
	}
	return nil
}

// read returns a value from the database, or nil if it is missing or unrecoverable. Each value is
// stored twice, and intact is false if either instance is corrupt.
func (s *Store) read(key []byte) (value []byte, intact bool, err error) {
	b, err := s.db.Get(key)
	if err != nil {
		if err.Error() == errNotFound.Error() {
			return nil, true, nil
		}
		return nil, false, err
	}
	value, repaired, ok := unseal(key, b)
	if !ok || len(value) == 0 || (len(value) < 8 && !bytes.Equal(key, keyComplete)) {
		return nil, false, nil
	}
	return bytes.Clone(value), !repaired, nil
}

// counter returns the number at the start of a value, or 0 for a missing value.
func counter(value []byte) uint64 {
	if len(value) < 8 {
		return 0
	}
	return binary.BigEndian.Uint64(value)
}

// NewMem returns an in-memory store for simulations. Use Reopen to simulate a restart.
func NewMem() *Store {
	s := &Store{db: memBackend{}, file: "memory"}
	if err := s.load(); err != nil {
		panic(err) // loading an empty map cannot fail
	}
	return s
}

// Reopen returns the in-memory store as a restarted process would find it.
func (s *Store) Reopen() *Store {
	again, err := s.reopen()
	if err != nil {
		again = &Store{db: s.db, file: s.file, err: err}
	}
	return again
}

// Clone returns a copy of an in-memory store.
func (s *Store) Clone() *Store {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Store{db: maps.Clone(s.db.(memBackend)), file: s.file}
}

func (s *Store) reopen() (*Store, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	again := &Store{db: s.db, file: s.file}
	return again, again.load()
}

type memBackend map[string][]byte

func (m memBackend) Set(k, v []byte) error { m[string(k)] = bytes.Clone(v); return nil }
func (m memBackend) Close() error          { return nil }
func (m memBackend) Get(k []byte) ([]byte, error) {
	if v, ok := m[string(k)]; ok {
		return bytes.Clone(v), nil
	}
	return nil, errNotFound
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// seal encodes a value as two identical halves, which one Set updates together. Each half is the
// value's length (4 bytes), the CRC-32C of key and value (4), and the value.
func seal(key, value []byte) []byte {
	one := binary.LittleEndian.AppendUint32(nil, uint32(len(value)))
	one = binary.LittleEndian.AppendUint32(one, sum(key, value))
	one = append(one, value...)
	return append(one, one...)
}

func sum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}

func unseal(key, b []byte) (value []byte, repaired, ok bool) {
	half := len(b) / 2
	value, ok = unsealHalf(key, b[:half])
	other, good := unsealHalf(key, b[half:])
	if !ok {
		return other, true, good
	}
	return value, !good, true
}

func unsealHalf(key, b []byte) ([]byte, bool) {
	if len(b) < 8 || uint64(binary.LittleEndian.Uint32(b)) != uint64(len(b)-8) || binary.LittleEndian.Uint32(b[4:]) != sum(key, b[8:]) {
		return nil, false
	}
	return b[8:], true
}

// set makes a value durable, first in the copy file and then in the database.
func (s *Store) set(key, value []byte) error {
	if s.err != nil {
		return s.err
	}
	next := maps.Clone(s.values)
	next[string(key)] = bytes.Clone(value)
	if s.copy != nil {
		s.err = s.copy.write(next)
	}
	if s.err == nil {
		s.err = s.db.Set(key, seal(key, value))
	}
	if s.err == nil {
		s.values = next
	}
	return s.err
}

func (s *Store) get(key []byte) ([]byte, error) {
	if s.err != nil {
		return nil, s.err
	}
	value, ok := s.values[string(key)]
	if !ok {
		return nil, errNotFound
	}
	return bytes.Clone(value), nil
}

// Set stores a value durably. Raft sets LastVoteTerm and then LastVoteCand. The term is held in
// memory and committed together with the candidate, so a crash between the two calls leaves the
// previous vote intact.
func (s *Store) Set(key, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case bytes.Equal(key, keyVoteTerm):
		s.pendingVoteTerm = bytes.Clone(value)
		return nil
	case bytes.Equal(key, keyVoteCand):
		if len(s.pendingVoteTerm) != 8 {
			return errors.New("stable store: LastVoteCand was set without a preceding LastVoteTerm")
		}
		if err := s.set(keyVote, append(bytes.Clone(s.pendingVoteTerm), value...)); err != nil {
			return err
		}
		s.pendingVoteTerm = nil
		return nil
	case slices.Contains(storedKeys, string(key)) && len(value) >= 8:
		return s.set(key, value)
	}
	return fmt.Errorf("stable store: key %q is not supported, or its value is shorter than 8 bytes", key)
}

// Get returns a value. For a missing key, the error's text is "not found".
func (s *Store) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	term := bytes.Equal(key, keyVoteTerm)
	if !term && !bytes.Equal(key, keyVoteCand) {
		return s.get(key)
	}
	vote, err := s.get(keyVote)
	if err != nil {
		return nil, err
	}
	if len(vote) < 8 {
		return nil, &DamageError{File: s.file, Key: string(keyVote)}
	}
	if term {
		return vote[:8], nil
	}
	return vote[8:], nil
}

// SetUint64 stores a number durably.
func (s *Store) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 returns a number. For a missing key, the error's text is "not found".
func (s *Store) GetUint64(key []byte) (uint64, error) {
	b, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, &DamageError{File: s.file, Key: string(key)}
	}
	return binary.BigEndian.Uint64(b), nil
}

// Boot durably increments the boot counter and returns it. The first call returns 1. Package
// cluster does not call it, because it keeps its own boot counter in the identity file.
func (s *Store) Boot() (uint64, error) {
	n, err := s.GetUint64(keyBoots)
	if err != nil && err.Error() != errNotFound.Error() {
		return 0, err
	}
	return n + 1, s.SetUint64(keyBoots, n+1)
}

// Close closes the database and the copy file.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	if s.db != nil {
		errs = append(errs, s.db.Close())
	}
	if s.copy != nil {
		errs = append(errs, s.copy.file.Close())
	}
	return errors.Join(errs...)
}
