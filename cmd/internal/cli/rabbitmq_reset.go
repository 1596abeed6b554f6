package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// nodeFiles has the patterns of what a node stores in its data directory, besides its identity and its
// lock. No node opens a directory that has stable but no identity, so stable is deleted last.
const nodeFiles = "messages committed removed reserve oauth-keys.json transfer-spool shovel-spool log.damaged-* " +
	"log.db.damaged-* stable.damaged-* snapshots.damaged-* snapshots log log.db stable"

// resetMarker returns the file whose presence means that a reset has begun.
func resetMarker(dataDir string) string { return filepath.Join(adminsocket.Dir(dataDir), "reset") }

// resetData deletes a stopped node's data. It takes effect in one step, which needs no disk space: the
// identity file becomes the marker. After an interruption, finishReset deletes the rest.
func resetData(dir string) error {
	return whileLocked(dir, func() error {
		if err := os.Rename(filepath.Join(dir, "identity"), resetMarker(dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return deleteNodeFiles(dir)
	})
}

// finishReset completes an interrupted resetData, if there was one.
func finishReset(dir string) error {
	if _, err := os.Lstat(resetMarker(dir)); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return whileLocked(dir, func() error {
		if _, err := os.Lstat(filepath.Join(dir, "identity")); errors.Is(err, fs.ErrNotExist) {
			return deleteNodeFiles(dir)
		}
		return os.Remove(resetMarker(dir)) // the directory has got other data since
	})
}

func whileLocked(dir string, reset func() error) error {
	lock, err := vfs.OS{}.Lock(filepath.Join(dir, "lock"))
	if err == nil {
		err = errors.Join(reset(), lock.Close())
	}
	if err != nil {
		return fmt.Errorf("reset the data in %s: %w", dir, err)
	}
	return nil
}

func deleteNodeFiles(dir string) error {
	var files vfs.OS
	names, err := files.ReadDir(dir)
	if err := errors.Join(err, files.SyncDir(adminsocket.Dir(dir)), files.SyncDir(dir)); err != nil {
		return err
	}
	for pattern := range strings.FieldsSeq(nodeFiles) {
		for _, name := range names {
			if matches, _ := filepath.Match(pattern, name); !matches {
				continue
			}
			if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
				return err
			}
		}
	}
	if err := files.SyncDir(dir); err != nil {
		return err
	}
	return os.RemoveAll(resetMarker(dir))
}
