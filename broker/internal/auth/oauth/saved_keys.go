package oauth

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

const savedKeysName = "oauth-keys.json"

// savedKeys is the file that holds the last keys fetched. It is not safe for concurrent use.
type savedKeys struct {
	files   vfs.FS
	dir     string
	source  string // the URL at which a fetch begins; keys from any other are ignored
	current []byte // the file's contents
}

// savedRecord is the format of the file: a JWK set with two more fields.
type savedRecord struct {
	Source string `json:"source"`
	published
}

// load returns nil if there are no keys from this source.
func (s *savedKeys) load() (*published, error) {
	f, err := vfs.Open(s.files, filepath.Join(s.dir, savedKeysName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	if s.current, err = io.ReadAll(io.NewSectionReader(f, 0, maxFileBytes)); err != nil {
		return nil, err
	}
	var record savedRecord
	if err := json.Unmarshal(s.current, &record); err != nil || record.Source != s.source {
		return nil, err
	}
	return &record.published, nil
}

// save replaces the file. If it cannot, it removes the old one, which may hold a withdrawn key.
func (s *savedKeys) save(p published) error {
	text, err := json.Marshal(savedRecord{s.source, p})
	if err != nil || bytes.Equal(text, s.current) {
		return err
	}
	path := filepath.Join(s.dir, savedKeysName)
	if err = s.replace(path, text); err != nil {
		text, _ = nil, s.files.Remove(path)
	}
	s.current = text
	return errors.Join(err, s.files.SyncDir(s.dir))
}

func (s *savedKeys) replace(path string, text []byte) error {
	f, err := vfs.Create(s.files, path+".tmp")
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return s.files.Rename(path+".tmp", path)
}
