//go:build !unix

package vfs

import "errors"

// Map implements File. It always fails: a mapping must outlive the name of its file, and Windows
// can refuse to remove a mapped file.
func (f osFile) Map(int) ([]byte, func() error, error) {
	return nil, nil, pathError("map", f.Name(), errors.ErrUnsupported)
}
