package objstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	copyStepBytes = 4 << 20 // between two checks for cancellation
	// maxDepth limits the subdirectories that List enters, so that a mistyped path fails quickly.
	maxDepth = 2
)

// Dir is a Store in a local directory, which Put creates. Only the owner can read the objects.
type Dir string

// Path returns the file name of an object.
func (d Dir) Path(name string) string { return filepath.Join(string(d), filepath.FromSlash(name)) }

// MakeDir durably creates a directory and its parents.
func MakeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || filepath.Dir(dir) == dir {
		return err
	}
	if err := MakeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	err := os.MkdirAll(dir, 0o700)
	_ = vfs.OS{}.SyncDir(filepath.Dir(dir)) // some network file systems cannot
	return err
}

// Put implements Store.
func (d Dir) Put(ctx context.Context, name string, content *io.SectionReader) error {
	if err := MakeDir(d.Path(path.Dir(name))); err != nil {
		return err
	}
	f, err := atomicfile.CreateAs(d.Path(name)+".partial", d.Path(name), 0o600)
	if err != nil {
		return err
	}
	defer f.Discard()
	for left := content.Size(); left > 0; left -= copyStepBytes {
		if _, err := io.CopyN(f, content, min(left, copyStepBytes)); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return f.Commit()
}

// Get implements Store.
func (d Dir) Get(_ context.Context, name string) (io.ReadCloser, error) { return os.Open(d.Path(name)) }

// List implements Store. A missing directory has no objects.
func (d Dir) List(ctx context.Context, prefix, after string, visit func(Entry)) error {
	dir, err := os.Open(d.Path(prefix))
	if err != nil {
		return unlessMissing(err)
	}
	defer dir.Close()
	for ctx.Err() == nil {
		entries, err := dir.ReadDir(1024)
		if err == io.EOF {
			return nil
		} else if err != nil {
			return unlessMissing(err)
		}
		for _, e := range entries {
			name := prefix + e.Name()
			if e.Type().IsRegular() && name <= after || e.Name() == "lost+found" || e.Name()[0] == '.' {
				continue
			}
			info, err := os.Stat(d.Path(name))
			if err == nil && !info.IsDir() && name > after {
				visit(Entry{Name: name, Size: info.Size()})
			} else if err == nil && info.IsDir() && strings.Count(prefix, "/") < maxDepth {
				err = d.List(ctx, name+"/", after, visit)
			}
			if unlessMissing(err) != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// Has implements Store.
func (d Dir) Has(_ context.Context, name string) (bool, error) {
	_, err := os.Stat(d.Path(name))
	return err == nil, unlessMissing(err)
}

// Delete implements Store. It also removes the object's subdirectory if that becomes empty.
func (d Dir) Delete(_ context.Context, name string) error {
	err := os.Remove(d.Path(name))
	if parent := path.Dir(name); parent != "." {
		_ = os.Remove(d.Path(parent))
	}
	return unlessMissing(err)
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
