package compat

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

var check = proctest.Must

// pack returns a directory as a compressed tar archive. Unlike Git and module zips, the archive
// keeps hard links and empty directories. It has no owners or modification times.
func pack(t *testing.T, dir string) []byte {
	var archive bytes.Buffer
	compressor, err := gzip.NewWriterLevel(&archive, gzip.BestCompression)
	check(t, err)
	w := tar.NewWriter(compressor)
	packed := map[string]fs.FileInfo{}
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: 0o755})
		}
		info, err := entry.Info()
		check(t, err)
		for target, other := range packed {
			if os.SameFile(info, other) {
				return w.WriteHeader(&tar.Header{Typeflag: tar.TypeLink, Name: name, Linkname: target, Mode: 0o644})
			}
		}
		packed[name] = info
		content, err := os.ReadFile(filepath.Join(dir, name))
		check(t, err)
		checkAnonymous(t, name, content)
		check(t, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(content)), Mode: 0o644}))
		_, err = w.Write(content)
		return err
	}))
	check(t, errors.Join(w.Close(), compressor.Close()))
	return archive.Bytes()
}

// checkAnonymous fails if a file names the machine or the directory it was written in.
func checkAnonymous(t *testing.T, name string, content []byte) {
	host, err := os.Hostname()
	check(t, err)
	for _, private := range []string{host, filepath.Clean(os.TempDir()) + string(filepath.Separator)} {
		// Skip names of up to four bytes, which can occur in a file by chance.
		if len(private) > 4 && bytes.Contains(content, []byte(private)) {
			t.Fatalf("%s contains %q", name, private)
		}
	}
}

// unpack extracts an archive made by pack into a new temporary directory.
func unpack(t *testing.T, archive []byte) string {
	root, err := os.OpenRoot(t.TempDir())
	check(t, err)
	defer root.Close()
	decompressor, err := gzip.NewReader(bytes.NewReader(archive))
	check(t, err)
	for r := tar.NewReader(decompressor); ; {
		header, err := r.Next()
		if err == io.EOF {
			return root.Name()
		}
		check(t, err)
		switch name := filepath.Clean(header.Name); header.Typeflag {
		case tar.TypeDir:
			check(t, root.MkdirAll(name, 0o755))
		case tar.TypeLink:
			check(t, root.Link(header.Linkname, name))
		default:
			content, err := io.ReadAll(r)
			check(t, err)
			check(t, root.WriteFile(name, content, 0o644))
		}
	}
}
