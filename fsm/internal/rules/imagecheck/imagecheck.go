// Package imagecheck holds what the tables share to validate a snapshot image. A backup comes from
// a user, and its hash shows only that it is intact. Apply runs these checks when it restores one,
// so they may change only with a feature level.
package imagecheck

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/store"
)

// Bounds on an export's numbers, which keep them from overflowing later.
const (
	MaxNumber  = 1 << 48 // object and user numbers, the index, and the clock in ms
	MaxCounter = 1 << 62
)

// Report collects the result of checking an image. The zero value is ready for use.
type Report struct {
	Err   error // the first violation
	names map[objectName]bool
}

// objectName is a name that must be unique.
type objectName struct {
	kind  string
	vhost uint64
	name  string
}

// Require records a problem of the named object unless ok is true.
func (r *Report) Require(ok bool, kind, name, problem string) {
	if !ok && r.Err == nil {
		r.Err = fmt.Errorf("%s %.255q %s", kind, name, problem)
	}
}

// Unique requires that a name appears only once for its kind and vhost.
func (r *Report) Unique(kind string, vhost uint64, name string) {
	key := objectName{kind, vhost, name}
	r.Require(!r.names[key], kind, name, "appears twice")
	if r.names == nil {
		r.names = map[objectName]bool{}
	}
	r.names[key] = true
}

// WellFormed does not limit the size of arguments, to which apply may have added a queue type.
func WellFormed(name string, arguments []byte) bool {
	_, ok := table.Parse(arguments, nil)
	return ok && len(name) <= command.MaxNameBytes
}

// Missing returns the error for an object that refers to one that the image lacks.
func Missing(kind string, number uint64, of string, other uint64) error {
	return fmt.Errorf("%w: %s %d has no %s %d", store.ErrManifest, kind, number, of, other)
}

var errShape = errors.New("the encoding does not match the type")

// Shape skips a value of type t, and fails unless every array has the elements that it announces.
// The decoder allocates an array before it reads the elements.
func Shape(d *msgpack.Decoder, t reflect.Type) error {
	isList := (t.Kind() == reflect.Slice || t.Kind() == reflect.Array) && t.Elem().Kind() != reflect.Uint8
	if t.Kind() != reflect.Struct && !isList {
		code, err := d.PeekCode()
		if err != nil || code >= 0x80 && code <= 0x9f || code >= 0xdc && code <= 0xdf { // a map or an array
			return errShape
		}
		return d.Skip()
	}
	n, err := d.DecodeArrayLen()
	if isList {
		for ; n > 0 && err == nil; n-- {
			err = Shape(d, t.Elem())
		}
		return err
	}
	for at := 0; at < t.NumField() && err == nil; at++ {
		if f := t.Field(at); f.IsExported() && f.Tag.Get("msgpack") != "-" {
			n, err = n-1, Shape(d, f.Type)
		}
	}
	if n != 0 {
		return errShape
	}
	return err
}
