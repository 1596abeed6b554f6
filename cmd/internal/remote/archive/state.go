package archive

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/backupfile"
	"github.com/warrenmq/warren/protocol/logstream"
)

const workDirPrefix = "warren-work-"

// WorkDir is a private temporary directory.
type WorkDir struct {
	Path string
	lock io.Closer
}

// NewWorkDir creates a directory in parent, or for "" in the system's temporary directory. It first
// removes those that killed processes have left there. The caller must call Close.
func NewWorkDir(parent string) (w WorkDir, err error) {
	parent = cmp.Or(parent, os.TempDir())
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return w, workDirError{err}
	}
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		dir := filepath.Join(parent, e.Name())
		if !e.IsDir() || !strings.HasPrefix(e.Name(), workDirPrefix) {
			continue
		}
		// The owner of a directory that has only the lock's file may be about to lock it.
		files, _ := os.ReadDir(dir)
		if info, err := os.Lstat(filepath.Join(dir, "lock")); err == nil && info.Mode().IsRegular() && len(files) > 1 {
			if lock, err := (vfs.OS{}).Lock(filepath.Join(dir, "lock")); err == nil {
				WorkDir{dir, lock}.Close()
			}
		}
	}
	if w.Path, err = os.MkdirTemp(parent, workDirPrefix); err != nil {
		return w, workDirError{err}
	}
	w.lock, err = vfs.OS{}.Lock(filepath.Join(w.Path, "lock"))
	return w, err
}

// Close removes the directory.
func (w WorkDir) Close() { _, _ = w.lock.Close(), os.RemoveAll(w.Path) }

// unsynced is the file system for files that a crash makes useless anyway.
var unsynced = vfs.Hook(vfs.OS{}, func(op vfs.Op, _ string, size int, call func(int) error) error {
	if op == vfs.OpSync || op == vfs.OpSyncDir {
		return nil
	}
	if err := call(size); err != nil {
		if op == vfs.OpWrite || op == vfs.OpAllocate {
			return workDirError{err}
		}
		return err
	}
	return nil
})

// workDirError is a failure that says nothing about the archive.
type workDirError struct{ error }

func (e workDirError) Error() string { return "cannot write in --work-dir: " + e.error.Error() }
func (e workDirError) Unwrap() error { return e.error }

// State is a cluster's state outside the cluster. It is not safe for concurrent use.
type State struct {
	Cluster string
	// Matched is the last index at which the state's hash equalled the cluster's. Differs is set if a
	// later comparison failed.
	Matched uint64
	Differs bool
	// Note warns that the archive has another point which the operator may have meant. It may be
	// empty.
	Note string

	replay  *fsm.Replay
	dir     WorkDir
	current time.Time // of the last heartbeat that the state includes
}

// Load reads a backup into a directory below workDir. The caller must call Close.
func Load(file *backupfile.Reader, workDir string) (*State, error) {
	dir, err := NewWorkDir(workDir)
	if err != nil {
		return nil, err
	}
	h := file.Header
	s := &State{Cluster: h.Cluster, Matched: h.Index, dir: dir, current: h.Created}
	if h.FeatureLevel > fsm.MaxFeatureLevel() {
		err = fmt.Errorf("%w: it has feature level %d", backupfile.ErrNewer, h.FeatureLevel)
	} else if s.replay, err = fsm.NewReplay(unsynced, filepath.ToSlash(dir.Path)+"/messages", file); err == nil {
		_, err = io.Copy(io.Discard, file) // verifies the file's end
	}
	if err != nil {
		s.Close()
		return nil, cmp.Or(file.Err(), err)
	}
	return s, nil
}

// Close removes the state's files.
func (s *State) Close() {
	if s.replay != nil {
		_ = s.replay.Machine().Close() // never fails
	}
	s.dir.Close()
}

// Hash returns the state's index and hash.
func (s *State) Hash() (index, hash uint64) { return s.replay.Machine().Hash() }

// unused reports whether the cluster has never held a message.
func (s *State) unused() bool {
	t := s.replay.Machine().Totals()
	return t.Routed+t.Messages+t.Waiting == 0
}

// changed returns the time of the last entry.
func (s *State) changed() time.Time {
	m := s.replay.Machine()
	return time.UnixMilli(m.RealTime(m.Clock())).UTC()
}

// Point returns the state's index, and the last time at which the cluster is known to have had it.
func (s *State) Point() (p Point) {
	p.Index, _ = s.replay.Machine().Applied()
	if p.Time = s.changed(); s.current.After(p.Time) {
		p.Time = s.current
	}
	return p
}

// Expired counts the messages whose TTL has ended by now.
func (s *State) Expired() int { return s.replay.Expired(time.Now().UnixMilli()) }

// WriteBackup writes the state as a backup file.
func (s *State) WriteBackup(to io.Writer, progress Progress) error {
	var file *backupfile.Writer
	var shown io.WriteCloser = plainWriter{}
	defer func() { _ = shown.Close() }()
	err := s.replay.Machine().ExportIntact(func(h fsm.ExportHead) (_ io.Writer, err error) {
		shown = progress.begin("restoring", h.Bytes)
		file, err = backupfile.NewWriter(io.MultiWriter(to, shown), backupfile.Header{Created: s.Point().Time,
			Cluster: s.Cluster, Index: h.Index, FeatureLevel: h.FeatureLevel, Messages: h.Messages, ExportBytes: h.Bytes})
		return file, err
	})
	if err != nil {
		return err
	}
	return file.Close()
}

// Queue is a queue of a State.
type Queue struct {
	machine *fsm.Machine
	number  uint64
	header  logstream.Header
}

// orderArguments are the arguments that a restored queue keeps, because they decide its order.
var orderArguments = []string{"x-queue-type", "x-max-priority", "x-group-key"}

// Queue looks up a queue, and reads it once so that Write does not fail halfway.
func (s *State) Queue(vhost, name string) (*Queue, error) {
	m := s.replay.Machine()
	v, _ := m.Vhost(vhost)
	info, found := m.Queue(v.Number, name)
	if !found {
		return nil, fmt.Errorf("there is no queue %q in virtual host %q at %s", name, vhost, s.Point())
	}
	if _, isStream := m.Stream(info.Number); isStream {
		return nil, fmt.Errorf("%q is a stream, which only a restore of the whole cluster brings back", name)
	}
	q := &Queue{machine: m, number: info.Number}
	arguments, err := amqp091.Table(info.Arguments).Map()
	for _, key := range orderArguments {
		if value, ok := arguments[key]; ok && err == nil {
			q.header.Arguments, err = amqp091.AppendField(q.header.Arguments, key, value)
		}
	}
	return q, errors.Join(err, q.visit(func(m *fsm.Message, _ bool) error {
		q.header.Messages, q.header.Bytes = q.header.Messages+1, q.header.Bytes+uint64(len(m.Body))
		return nil
	}))
}

// Delayed counts the messages that have not reached a queue yet, and that Write therefore leaves
// out.
func (s *State) Delayed(q *Queue) (uint64, error) { return s.replay.Delayed(q.number) }

// visit calls f for the queue's messages, and then for its scheduled ones.
func (q *Queue) visit(f func(m *fsm.Message, scheduled bool) error) error {
	numbers := []uint64{q.number}
	for _, part := range q.machine.ScheduleQueues(q.number) {
		numbers = append(numbers, part.Number)
	}
	for _, number := range numbers {
		for from := uint64(1); from != 0; {
			batch, next, err := q.machine.ReadKept(number, from, math.MaxInt64, 1024, 1<<20)
			for i := 0; err == nil && i < len(batch); i++ {
				err = f(&batch[i].Message, number != q.number)
			}
			if err != nil {
				return err
			}
			from = next
		}
	}
	return nil
}

// Write writes the messages in order, as a stream of package logstream.
func (q *Queue) Write(to io.Writer, progress Progress) error {
	shown := progress.begin("restoring", q.header.Bytes)
	defer shown.Close()
	out := bufio.NewWriterSize(to, 64<<10)
	if err := logstream.WriteHeader(out, q.header); err != nil {
		return err
	}
	err := q.visit(func(m *fsm.Message, scheduled bool) error {
		_, _ = shown.Write(m.Body)
		message := logstream.Message{Exchange: []byte(m.Exchange), RoutingKey: []byte(m.RoutingKey), Properties: m.Properties, Body: m.Body}
		if scheduled {
			return logstream.Write(out, logstream.Scheduled{Message: message, Due: time.UnixMilli(q.machine.RealTime(m.Expires))}.Record())
		}
		return logstream.Write(out, message.Record())
	})
	return cmp.Or(err, out.Flush())
}
