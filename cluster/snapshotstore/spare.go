package snapshotstore

import (
	"errors"
	"io/fs"
	"path"
)

// Creating a hard link and removing it again costs about 30 µs, several times more than everything
// else that a snapshot does for an unchanged file. The store therefore keeps the directory of a
// snapshot that it no longer retains, and the next snapshot changes only the links that differ.

// minSpareLinks is the number of reusable links below which a directory is not worth keeping.
const minSpareLinks = 32

// links maps the base name of each of a snapshot's links to the path that it was created from.
type links map[string]string

// spare is a directory that holds nothing but links. Its name ends in tmpSuffix, so the next process
// removes it.
type spare struct {
	dir   string
	links links
}

// discard removes the directory of an old snapshot, or makes it the spare. Only links that the
// newest snapshot also has are kept, so the spare keeps no deleted file on disk.
func (s *Store) discard(dir string, old, newest links) error {
	kept := make(links, len(newest))
	garbage := []string{metaFile, layoutFile, streamFile}
	for name, from := range old {
		if newest[name] == from {
			kept[name] = from
		} else {
			garbage = append(garbage, path.Join(filesDir, name))
		}
	}
	if len(kept) >= minSpareLinks && s.removeEach(dir, garbage) == nil {
		s.mu.Lock()
		first := s.spare == nil
		if first {
			s.spare = &spare{dir, kept}
		}
		s.mu.Unlock()
		if first {
			return nil
		}
	}
	return s.fs.RemoveAll(dir)
}

func (s *Store) removeEach(dir string, names []string) error {
	for _, name := range names {
		if err := s.fs.Remove(path.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// takeSpare renames the spare, if there is one, to dir and returns the links in it. A file that the
// store did not put there maps to "".
func (s *Store) takeSpare(dir string) (links, error) {
	s.mu.Lock()
	taken := s.spare
	s.spare = nil
	s.mu.Unlock()
	if taken == nil {
		return nil, nil
	}
	names, err := s.fs.ReadDir(path.Join(taken.dir, filesDir))
	if err == nil {
		err = s.fs.Rename(taken.dir, dir)
	}
	if err != nil { // the snapshot can do without it
		return nil, s.fs.RemoveAll(taken.dir)
	}
	present := make(links, len(names))
	for _, name := range names {
		present[name] = taken.links[name]
	}
	// After a crash, the directory must not reappear under an earlier name, which would be removed.
	return present, s.fs.SyncDir(s.dir)
}
