package conditions

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Conditions describes the faults of one node. The zero value is a healthy disk and a correct
// clock.
type Conditions struct {
	Fails vfs.Op        `json:"fails,omitempty"` // operation that returns EIO; a failed write stores half its data
	Hangs bool          `json:"hangs,omitempty"` // file operations block
	Stall bool          `json:"stall,omitempty"` // only fsyncs block
	In    string        `json:"in,omitempty"`    // if set, only paths that contain this text fail or hang
	Slow  time.Duration `json:"slow,omitempty"`  // extra latency of each write and fsync
	Clock time.Duration `json:"clock,omitempty"` // how far the wall clock is ahead

	SlowSync time.Duration `json:"slow_sync,omitempty"` // extra latency of each fsync
}

// File is the path of a file that holds Conditions as JSON. A missing file means no faults.
type File string

// Set replaces the conditions atomically.
func (f File) Set(c Conditions) error {
	b, err := json.Marshal(c)
	if err != nil {
		return err
	}
	next := string(f) + ".next"
	if err := os.WriteFile(next, b, 0o644); err != nil {
		return err
	}
	return os.Rename(next, string(f))
}

func (f File) get() (c Conditions) {
	b, err := os.ReadFile(string(f))
	if err == nil {
		err = json.Unmarshal(b, &c)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		panic(err) // the test must not silently run without its faults
	}
	return c
}

// Apply configures a node to use a file system and a clock that follow the conditions in f.
func (f File) Apply(c *server.Config) {
	c.Cluster.Files = disk{vfs.Hook(vfs.OS{}, f.intercept), vfs.OS{}, vfs.OS{}}
	c.Broker.ClockError = func() time.Duration { return f.get().Clock }
}

// disk adds the operating system's file locking and free-space query to the fault-injecting file
// system.
type disk struct {
	vfs.FS
	vfs.Locker
	vfs.Spacer
}

// pollInterval is how often a hung call checks whether the fault has been lifted.
const pollInterval = 10 * time.Millisecond

func (f File) intercept(op vfs.Op, name string, size int, call func(int) error) error {
	c := f.get()
	if op == vfs.OpWrite || op == vfs.OpSync {
		time.Sleep(c.Slow)
	}
	if op == vfs.OpSync || op == vfs.OpSyncDir {
		time.Sleep(c.SlowSync)
	}
	for (c.Hangs || c.Stall && (op == vfs.OpSync || op == vfs.OpSyncDir)) && strings.Contains(name, c.In) {
		time.Sleep(pollInterval)
		c = f.get()
	}
	if c.Fails != op || !strings.Contains(name, c.In) {
		return call(size)
	}
	if op == vfs.OpWrite {
		_ = call(size / 2)
	}
	return &os.PathError{Op: string(op), Path: name, Err: syscall.EIO}
}
