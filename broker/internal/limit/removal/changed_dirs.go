package removal

import (
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"sync"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// maxChangedDirs is the number of directories above which they are synced even if no file waits.
const maxChangedDirs = 1024

// changedDirs lists the directories in which a power failure could bring back a name of a removed
// file. The zero value is ready for concurrent use.
type changedDirs struct {
	mu      sync.Mutex
	running map[string]int // the number of changes that have not ended, by directory
}

// begin records a change of dir, which lasts until end is called. crowded asks for a call of sync.
func (c *changedDirs) begin(dir string) (end func(), crowded bool) {
	c.add(dir, 1)
	return func() { c.add(dir, -1) }, c.crowded()
}

func (c *changedDirs) add(dir string, changes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running == nil {
		c.running = map[string]int{}
	}
	c.running[dir] += changes
}

func (c *changedDirs) crowded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.running) > maxChangedDirs
}

// sync makes every change durable that took effect before the call. After an error, the
// directories that it has not synced stay listed.
func (c *changedDirs) sync(files vfs.FS) error {
	c.mu.Lock()
	dirs := slices.Sorted(maps.Keys(c.running))
	maps.DeleteFunc(c.running, func(_ string, changes int) bool { return changes == 0 })
	c.mu.Unlock()
	synced := map[string]bool{}
	for i, dir := range dirs {
		for !synced[dir] {
			synced[dir] = true
			err := files.SyncDir(dir)
			if errors.Is(err, fs.ErrNotExist) {
				dir = path.Dir(dir) // the directory's own removal must be durable instead
			} else if err != nil {
				for _, unsynced := range dirs[i:] {
					c.add(unsynced, 0)
				}
				return err
			}
		}
	}
	return nil
}
