package stablestore

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

var all = flag.Bool("all", false, "corrupt every byte instead of a sample")

// faultyDB is an in-memory backend that makes file system calls for each Get and Set, so that a
// vfstest.Disk can inject faults into them.
type faultyDB struct {
	memBackend
	files vfs.FS
}

// call runs do between file system calls that the disk may fail.
func (d faultyDB) call(op string, do func() error) error {
	f, err := d.files.OpenFile("database-"+op, os.O_CREATE|os.O_RDWR, 0o600) // may fail before the operation takes effect
	if err != nil {
		return err
	}
	defer f.Close()
	if err := do(); err != nil {
		return err
	}
	return f.Sync() // a failure here comes after the operation has taken effect
}

func (d faultyDB) Set(k, v []byte) error {
	return d.call("set", func() error { return d.memBackend.Set(k, v) })
}

func (d faultyDB) Get(k []byte) (v []byte, err error) {
	err = d.call("get", func() error { v, err = d.memBackend.Get(k); return err })
	return v, err
}

// lastTerm is the term at which TestEveryCallFailsOnce stops voting.
const lastTerm = 8

// TestEveryCallFailsOnce advances the term and the vote while injecting each kind of fault into
// each call of the copy file and the database. After a restart, acknowledged values must be
// present, an interrupted vote must be atomic, and no older value may reappear.
func TestEveryCallFailsOnce(t *testing.T) {
	run := func(d *vfstest.Disk) (failures []error, err error) {
		db := memBackend{}
		term, tried := uint64(0), uint64(0) // last acknowledged and last attempted term
		for restarts := 0; term < lastTerm; restarts++ {
			if restarts > 8 {
				return failures, errors.New("no progress")
			}
			files, _ := d.Start()
			s, err := openOn(files, faultyDB{db, files})
			for n := 0; err == nil; n++ {
				current, cerr := s.GetUint64(keyTerm)
				voted, verr := s.GetUint64(keyVoteTerm)
				candidate, _ := s.Get(keyVoteCand)
				if term+tried > 0 && (cerr != nil || verr != nil) && term > 0 {
					return failures, fmt.Errorf("term %d was acknowledged but cannot be read: %v, %v", term, cerr, verr)
				}
				if current < term || current > tried || voted < term || voted > current ||
					verr == nil && string(candidate) != fmt.Sprint("n", voted) {
					return failures, fmt.Errorf("got term %d and vote in term %d for %q; acknowledged %d, attempted %d", current, voted, candidate, term, tried)
				}
				if term = max(term, voted); n == 3 || term == lastTerm {
					break // restart the process
				}
				tried = current + 1
				if err = vote(s, tried, fmt.Sprint("n", tried)); err == nil {
					term = tried
				}
			}
			if err != nil {
				failures = append(failures, err)
			}
			d.Kill()
			d.Cut()
		}
		return failures, nil
	}
	clean := vfstest.NewDisk(nil)
	if failures, err := run(clean); err != nil || len(failures) > 0 {
		t.Fatal(err, failures)
	}
	calls := clean.Calls()
	faults, missed := vfstest.Faults(calls), 0
	for _, f := range faults {
		d := vfstest.NewDisk(nil)
		d.EndHung = true
		d.Pick(f.Call, f.Kind)
		if failures, err := run(d); err != nil {
			t.Errorf("%v: %v (%v)", f, err, failures)
		}
		if !d.Hit() {
			missed++
		}
	}
	t.Logf("%d calls, %d faults, %d not triggered", len(calls), len(faults), missed)
	if len(calls) < 100 || missed > 0 {
		t.Errorf("got %d calls and %d of %d faults not triggered, want at least 100 calls and every fault triggered", len(calls), missed, len(faults))
	}
}

// image holds the contents of a store's two files.
type image struct{ database, copy []byte }

func (i image) write(t *testing.T, dir string) {
	t.Helper()
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, databaseFile), i.database, 0o600),
		os.WriteFile(filepath.Join(dir, copyFile), i.copy, 0o600)); err != nil {
		t.Fatal(err)
	}
}

func readImage(t *testing.T, dir string) (i image) {
	t.Helper()
	var err, other error
	i.database, err = os.ReadFile(filepath.Join(dir, databaseFile))
	i.copy, other = os.ReadFile(filepath.Join(dir, copyFile))
	if err := errors.Join(err, other); err != nil {
		t.Fatal(err)
	}
	return i
}

// images votes in terms 1 to 4 and returns the store's files after each vote.
func images(t *testing.T, dir string) (all []image) {
	t.Helper()
	s := reopen(t, dir)
	for term := uint64(1); term <= 4; term++ {
		if err := vote(s, term, fmt.Sprint("n", term)); err != nil {
			t.Fatal(err)
		}
		all = append(all, readImage(t, dir))
	}
	return all
}

// checkRecovery opens the store and checks that its term and vote lie between minTerm and maxTerm.
// It then checks that a new vote survives a restart.
func checkRecovery(dir string, minTerm, maxTerm uint64) error {
	s, err := Open(vfs.OS{}, dir, false)
	if err != nil {
		return err
	}
	defer s.Close() // closing twice is harmless
	current, err := s.GetUint64(keyTerm)
	voted, err2 := s.GetUint64(keyVoteTerm)
	candidate, err3 := s.Get(keyVoteCand)
	if err := errors.Join(err, err2, err3); err != nil {
		return err
	}
	if current < minTerm || voted < minTerm || current > maxTerm || voted > current || string(candidate) != fmt.Sprint("n", voted) {
		return fmt.Errorf("got term %d and vote in term %d for %q, want terms %d to %d", current, voted, candidate, minTerm, maxTerm)
	}
	next := maxTerm + 1
	if err := vote(s, next, fmt.Sprint("n", next)); err != nil {
		return fmt.Errorf("vote after recovery: %w", err)
	}
	if err := s.Close(); err != nil {
		return err
	}
	if s, err = Open(vfs.OS{}, dir, false); err != nil {
		return fmt.Errorf("reopen after voting: %w", err)
	}
	voted, err = s.GetUint64(keyVoteTerm)
	if err := errors.Join(err, s.Close()); err != nil || voted != next {
		return fmt.Errorf("want vote in term %d after reopening, got %d: %w", next, voted, err)
	}
	return nil
}

// memoryDir returns a temporary directory, on a memory file system if possible so that fsync is
// fast.
func memoryDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "stable")
	if err != nil {
		dir = t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return filepath.Join(dir, "stable")
}

// TestTornDatabaseWrites simulates crashes by editing the database file, because bbolt bypasses
// vfs. For every subset of the pages that a vote changed, the store must recover the acknowledged
// or the attempted vote.
func TestTornDatabaseWrites(t *testing.T) {
	dir := memoryDir(t)
	votes, torn := images(t, dir), 0
	const page = 4096
	for i := range votes[1:] {
		before, after := votes[i], votes[i+1]
		before.database = append(before.database, make([]byte, max(0, len(after.database)-len(before.database)))...)
		var changed []int
		for at := 0; at < len(after.database); at += page {
			if !bytes.Equal(before.database[at:at+page], after.database[at:at+page]) {
				changed = append(changed, at)
			}
		}
		for set := range 1 << len(changed) {
			now := image{bytes.Clone(before.database), after.copy} // the copy is written first
			for bit, at := range changed {
				if set>>bit&1 == 1 {
					copy(now.database[at:at+page], after.database[at:at+page])
				}
			}
			now.write(t, dir)
			torn++
			if err := checkRecovery(dir, uint64(i+2), uint64(i+2)); err != nil {
				t.Errorf("vote %d, pages %b of %v: %v", i+2, set, changed, err)
			}
		}
		// Also try an out-of-date copy file.
		for _, c := range []image{{after.database, before.copy}, {before.database, before.copy}} {
			c.write(t, dir)
			if err := checkRecovery(dir, uint64(i+1), uint64(i+2)); err != nil {
				t.Error(err)
			}
		}
	}
	t.Logf("%d torn databases", torn)
}

// byteStride is the distance between corrupted bytes when -all is not set.
const byteStride = 61

// TestCorruptionOfEitherFileIsRepaired flips bits in, zeroes blocks of, and truncates each file.
// The store must open with the acknowledged vote and remain usable.
func TestCorruptionOfEitherFileIsRepaired(t *testing.T) {
	dir := memoryDir(t)
	votes := images(t, dir)
	last := votes[len(votes)-1]
	n := 0
	try := func(what string, corruption func(b []byte) []byte) {
		for _, hit := range []image{{corruption(bytes.Clone(last.database)), last.copy}, {last.database, corruption(bytes.Clone(last.copy))}} {
			hit.write(t, dir)
			n++
			if err := checkRecovery(dir, uint64(len(votes)), uint64(len(votes))); err != nil {
				t.Errorf("%s, database %t: %v", what, &hit.copy[0] == &last.copy[0], err)
			}
		}
	}
	stride := byteStride
	if *all {
		stride = 1
	}
	for at := 0; at < len(last.database); at += stride {
		try(fmt.Sprint("flip at ", at), func(b []byte) []byte {
			if at < len(b) {
				b[at] ^= 1 << (at % 8)
			}
			return b
		})
	}
	for at := 0; at < len(last.database); at += 512 {
		try(fmt.Sprint("block at ", at), func(b []byte) []byte {
			if at < len(b) {
				clear(b[at:min(at+512, len(b))])
			}
			return b
		})
		try(fmt.Sprint("cut at ", at), func(b []byte) []byte { return b[:max(1, min(at, len(b)))] })
	}
	t.Logf("%d corruptions of files of %d and %d bytes", n, len(last.database), len(last.copy))
}

// TestWriteFailureIsPermanent checks that the store rejects all votes after a failed database
// write, and that a restart recovers the last acknowledged vote.
func TestWriteFailureIsPermanent(t *testing.T) {
	dir := memoryDir(t)
	s := reopen(t, dir)
	if err := vote(s, 1, "n1"); err != nil {
		t.Fatal(err)
	}
	db := s.db
	s.db = failingDB{db}
	for range 2 {
		if err := vote(s, 2, "n2"); !errors.Is(err, syscall.EIO) {
			t.Fatal(err)
		}
	}
	s.db = db // the disk recovers, but the store must stay failed
	if err := vote(s, 3, "n3"); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = reopen(t, dir)
	if current, err := s.GetUint64(keyTerm); err != nil || current < 1 || current > 2 {
		t.Error(current, err)
	}
	if candidate, err := s.Get(keyVoteCand); err != nil || string(candidate) != "n1" {
		t.Errorf("got vote for %q, %v; want n1", candidate, err)
	}
}

// failingDB is a backend whose writes fail with EIO.
type failingDB struct{ backend }

func (failingDB) Set([]byte, []byte) error { return syscall.EIO }
