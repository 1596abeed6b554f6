package server

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// lockFile is the name of the lock file in the data directory. The file is never removed: the lock
// on it, not its existence, marks the directory as in use.
const lockFile = "lock"

// A killed process keeps its lock until the OS has freed its memory, so a restarted node retries
// for up to lockWait.
const (
	lockWait  = 2 * time.Second
	lockRetry = 20 * time.Millisecond
)

// checkAndLock completes c with the node's credentials and ports, and locks the data directory. The
// refusals of settings come first, so that they do not even create the directory.
func (s *Server) checkAndLock(c *Config) (err error) {
	if err := c.NodeTLS.configure(&c.Cluster); err != nil {
		return &exitError{exitSettings, err}
	}
	if err := c.checkDefaultUser(s.watch); err != nil {
		return err
	}
	if s.nodePorts, err = c.chooseNodePorts(s.watch); ExitCode(err) == exitSettings {
		return err
	}
	c.Cluster.Alone = !s.nodePorts.Open()
	return cmp.Or(s.lockDirectory(), err) // the lock's error explains an unreadable directory best
}

// CheckCredentials returns the error with which [New] would refuse this configuration for lack of a
// password, or of credentials for other nodes. It reads the data directory, and changes nothing.
func (c Config) CheckCredentials() error {
	if _, err := c.NodePorts(); ExitCode(err) == exitSettings {
		return err
	}
	return c.checkDefaultUser(cmp.Or[vfs.FS](c.Cluster.Files, vfs.OS{}))
}

// lockDirectory locks the data directory until unlock is called or the process exits. Without the
// lock, a second process would increment the boot counter, delete the snapshot being written and
// create message files with conflicting names.
func (s *Server) lockDirectory() error {
	files, ok := s.config.Cluster.Files.(vfs.Locker)
	if !ok {
		return nil
	}
	dir := s.config.Cluster.DataDir
	if err := s.config.Cluster.Files.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the data directory: %w; choose another --data-dir, or give this user write access", err)
	}
	lock, err := acquireLock(files, dir)
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("another process uses the data directory %s; stop that process, or give this node its own --data-dir", dir)
	}
	if err != nil {
		return fmt.Errorf("lock the data directory: %w", err)
	}
	s.lock = lock
	return nil
}

// acquireLock locks a data directory, waiting up to lockWait for another process to release it.
func acquireLock(files vfs.Locker, dir string) (io.Closer, error) {
	lock, err := files.Lock(filepath.Join(dir, lockFile))
	for until := time.Now().Add(lockWait); errors.Is(err, vfs.ErrLocked) && time.Now().Before(until); {
		time.Sleep(lockRetry)
		lock, err = files.Lock(filepath.Join(dir, lockFile))
	}
	return lock, err
}

func (s *Server) unlock() error {
	if s.lock == nil {
		return nil
	}
	return s.lock.Close()
}
