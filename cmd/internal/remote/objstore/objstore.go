// Package objstore keeps named objects in a directory or in S3-compatible storage.
package objstore

import (
	"context"
	"errors"
	"io"
	"strings"
)

// ErrCold means that an object is intact, but cannot be read until the service has retrieved it.
var ErrCold = errors.New("cold storage cannot be read: retrieve the object first, as with aws s3api restore-object, " +
	"and exempt it from the bucket's lifecycle rules")

// Entry is what a listing tells about an object.
type Entry struct {
	Name string
	Size int64
	// ColdClass is the storage class, if objects of that class must be retrieved before they are
	// read.
	ColdClass string
}

// Store holds objects, whose names are relative paths with slashes. It is safe for concurrent use.
type Store interface {
	// Put stores an object durably. Readers see all of it or none.
	Put(ctx context.Context, name string, content *io.SectionReader) error
	// Get opens an object. The error wraps fs.ErrNotExist if there is none.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List visits, in any order, the objects whose names begin with prefix and sort after the name
	// after. prefix is empty or ends with a slash.
	List(ctx context.Context, prefix, after string, visit func(Entry)) error
	// Has reports whether an object exists. It needs only the permission to list.
	Has(ctx context.Context, name string) (bool, error)
	// Delete removes an object, if it exists.
	Delete(ctx context.Context, name string) error
}

// IsURL reports whether a location is not meant as a local path.
func IsURL(location string) bool {
	lower := strings.ToLower(location)
	return strings.Contains(lower, "://") || strings.HasPrefix(lower, "s3:") || strings.HasPrefix(lower, "s3//")
}

// Open returns the store at a directory or at s3://BUCKET/PREFIX. It does not contact the store.
func Open(location string, config S3Config) (Store, error) {
	scheme, rest, _ := strings.Cut(location, "://")
	switch {
	case !IsURL(location):
		return Dir(location), nil
	case !strings.EqualFold(scheme, "s3") || strings.Contains(rest, "@") && strings.Contains(rest, ":"):
		return nil, errors.New("the location must be a local path or s3://BUCKET/PREFIX, without a login; " +
			"--s3-endpoint names the server")
	}
	return openS3(rest, config)
}
