package archive

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

const stateFormat = 1

// state is the content of state.json.
type state struct {
	Format int        `json:"format"`
	Chains []ownChain `json:"chains"` // oldest first
	// Stored is the time up to which the store can restore the cluster. At first, it is when the
	// archiver began.
	Stored time.Time `json:"stored"`
	// Location is that of the store which has last held a base.
	Location string `json:"location,omitempty"`
	// When a base was last stored, and the store last pruned. At first, both are when the archiver
	// began.
	BaseStored time.Time `json:"base_stored,omitzero"`
	Pruned     time.Time `json:"pruned,omitzero"`

	Chain   chainID   `json:"chain"`   // the current one; empty after a gap
	Started time.Time `json:"started"` // of the last chain if it followed a gap, by the archiver's clock
	Log     logState  `json:"log"`
	Base    baseState `json:"base"`
}

// ownChain is a chain that the archiver may prune.
type ownChain struct {
	ID chainID `json:"id"`
	// FirstBase is the sequence of the chain's first base, or 0 without one. Earlier log objects were read
	// during a base that failed, and cannot be replayed.
	FirstBase uint64 `json:"first_base"`
}

// hasArchived reports whether one of the archiver's chains is of a cluster.
func (s *state) hasArchived(cluster string) bool {
	return slices.ContainsFunc(s.Chains, func(c ownChain) bool { return c.ID.cluster() == cluster })
}

func (s *state) valid() bool {
	return s.Format == stateFormat && (s.Chain == "" || len(s.Chains) > 0 && s.Chains[len(s.Chains)-1].ID == s.Chain) &&
		!slices.ContainsFunc(s.Chains, func(c ownChain) bool { return !validChain.MatchString(string(c.ID)) })
}

// logState describes the current chain's last log object.
type logState struct {
	Point
	Sequence uint64 `json:"sequence"`
	Digest   string `json:"digest"`
	Entry    string `json:"entry"` // the digest of the entry at Index; empty if the chain begins after it
}

// baseState describes the current chain's last base.
type baseState struct {
	Taken      time.Time `json:"taken"` // by the archiver's clock
	Index      uint64    `json:"index"`
	Recipients string    `json:"recipients"`
	// StoredSequence is the sequence of the last base that was uploaded, or 0.
	StoredSequence uint64 `json:"stored_sequence"`
}

// view is the state with the objects that await their upload. Its slices must not be modified.
type view struct {
	state
	waiting [2][]object // by kind, in order
	bytes   [2]int64    // by kind
}

// spool owns the state directory. It is safe for concurrent use.
type spool struct {
	dir     string
	objects objstore.Dir
	lock    io.Closer

	mu      sync.Mutex // guards the fields below
	current view
	changed chan struct{} // closed and replaced at each change
}

var errChainEnded = errors.New("the chain has ended")

func openSpool(dir string) (*spool, error) {
	s := &spool{dir: dir, objects: objstore.Dir(filepath.Join(dir, "spool")), changed: make(chan struct{})}
	err := objstore.MakeDir(dir)
	if err == nil {
		s.lock, err = vfs.OS{}.Lock(filepath.Join(dir, "lock"))
	}
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("another archiver is using %s", dir)
	} else if err != nil {
		return nil, err
	}
	if err := s.load(); err != nil {
		return nil, errors.Join(err, s.lock.Close())
	}
	return s, nil
}

// initialize sets the fields that a new state or one of an older release lacks.
func (s *spool) initialize(location string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := &s.current
	if v.Location == "" && v.Base.StoredSequence > 0 {
		v.Location = location
	}
	if v.BaseStored.IsZero() {
		v.BaseStored = cmp.Or(v.Base.Taken, time.Now())
		v.Pruned = v.BaseStored
	}
}

func (s *spool) statePath() string { return filepath.Join(s.dir, "state.json") }

func (s *spool) load() error {
	v := &s.current
	switch data, err := os.ReadFile(s.statePath()); {
	case errors.Is(err, fs.ErrNotExist):
		v.Format, v.Stored = stateFormat, time.Now()
	case err != nil:
		return err
	case json.Unmarshal(data, &v.state) != nil || !v.valid():
		return fmt.Errorf("%s is corrupt or from a newer release; remove it to begin a new chain", s.statePath())
	}
	var failed error
	err := visitObjects(context.Background(), s.objects, "", "", func(o object) {
		if o.kind == logKind && o.chain == v.Chain && o.sequence > v.Log.Sequence { // its entries are read again
			failed = errors.Join(failed, os.Remove(s.objects.Path(o.name())))
			return
		}
		v.waiting[o.kind], v.bytes[o.kind] = append(v.waiting[o.kind], o), v.bytes[o.kind]+o.size
	})
	for _, list := range v.waiting {
		slices.SortFunc(list, compareObjects)
	}
	return errors.Join(err, failed)
}

func (s *spool) view() view {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// wait returns once a condition holds, which it checks after each change and once a second.
func (s *spool) wait(ctx context.Context, ready func(view) bool) (view, error) {
	for {
		s.mu.Lock()
		v, changed := s.current, s.changed
		s.mu.Unlock()
		if ctx.Err() != nil || ready(v) {
			return v, ctx.Err()
		}
		select {
		case <-changed:
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

func (s *spool) notify() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// update changes the state durably, if chain is still the current one.
func (s *spool) update(chain chainID, change func(*view)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.current
	if next.Chain != chain {
		return errChainEnded
	}
	change(&next)
	f, err := atomicfile.CreateAs(s.statePath()+".partial", s.statePath(), 0o600)
	if err != nil {
		return err
	}
	defer f.Discard()
	if err = json.NewEncoder(f).Encode(next.state); err == nil {
		err = f.Commit()
	}
	if err == nil {
		s.current = next
		s.notify()
	}
	return err
}

// remove deletes the first waiting object of its kind, and records whether the store has it. It writes
// nothing, so it works on a full disk.
func (s *spool) remove(o object, stored bool) error {
	if err := os.Remove(s.objects.Path(o.name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	v := &s.current
	v.waiting[o.kind], v.bytes[o.kind] = v.waiting[o.kind][1:], v.bytes[o.kind]-o.size
	if stored && o.chain == v.Chain && v.Base.StoredSequence > 0 && o.sequence >= v.Base.StoredSequence && o.kind == logKind {
		v.Stored = o.Time
	}
	s.notify()
	return nil
}

// spoolFile is an object that is being written. There is at most one of each kind.
type spoolFile struct {
	io.WriteCloser // encrypts
	file           *atomicfile.File
	buffer         *bufio.Writer
	digest         hash.Hash
}

// create begins an object. The caller must discard its file.
func (s *spool) create(k kind, to Recipients) (f *spoolFile, err error) {
	f = &spoolFile{digest: sha256.New()}
	if f.file, err = atomicfile.CreateAs(filepath.Join(s.dir, "partial"+extensions[k]), "", 0o600); err != nil {
		return nil, err
	}
	f.buffer = bufio.NewWriterSize(io.MultiWriter(f.file, f.digest), 64<<10)
	if f.WriteCloser, err = to.Encrypt(f.buffer); err != nil {
		f.file.Discard()
	}
	return f, err
}

// commit completes an object, and queues its upload together with a change of the state.
func (s *spool) commit(f *spoolFile, o object, change func(*view, object)) error {
	if err := errors.Join(f.Close(), f.buffer.Flush()); err != nil {
		return err
	}
	f.digest.Sum(o.digest[:0])
	if err := objstore.MakeDir(s.objects.Path(path.Dir(o.name()))); err != nil {
		return err
	}
	name := s.objects.Path(o.name())
	if err := f.file.CommitAs(name); err != nil {
		return err
	}
	info, err := os.Stat(name)
	if err == nil {
		o.size = info.Size()
		err = s.update(o.chain, func(v *view) {
			v.waiting[o.kind], v.bytes[o.kind] = append(v.waiting[o.kind], o), v.bytes[o.kind]+o.size
			change(v, o)
		})
	}
	if err != nil {
		_ = os.Remove(name) // otherwise load does
	}
	return err
}
