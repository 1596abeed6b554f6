package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"iter"
	"sync"
	"syscall"

	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/backupfile"
	"github.com/warrenmq/warren/protocol/logstream"
)

const (
	// Downloads of log objects overlap within these limits, which hides the store's latency.
	prefetchObjects = 8
	prefetchBytes   = 8 << 20
	// maxLogObjectBytes allows for one entry past logObjectBytes, and for the encodings.
	maxLogObjectBytes = 2*logObjectBytes + logstream.MaxDataBytes
)

var (
	errDigest  = errors.New("it is corrupt: its SHA-256 differs from the one in its name")
	errMissing = errors.New("the store lists it, but its content is missing")
	errUnread  = errors.New("it cannot be read now")
	errRemoved = fmt.Errorf("%w: it has left the store since the listing", errUnread)
)

// inconclusive reports whether an error lies with the connection, the keys, this release or this
// machine. The archive may then be intact, so no other point is to be advised.
func inconclusive(err error) bool {
	for _, cause := range []error{errUnread, ErrNoKey, ErrWrongKey, backupfile.ErrNewer, fsm.ErrNewerExport, fsm.ErrEntry} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return errors.As(err, new(workDirError)) || errors.As(err, new(syscall.Errno))
}

// Reader reads an archive.
type Reader struct {
	Store    objstore.Store
	Keys     Identities
	Chain    string // see List
	WorkDir  string // see NewWorkDir
	Progress Progress
	// AcceptMismatch allows a state whose hash differs from the cluster's.
	AcceptMismatch bool
	// AcceptNoLog makes Verify accept a cluster whose newest chain has only bases.
	AcceptNoLog bool
}

func objectError(o object, err error) error {
	if local, ok := errors.AsType[workDirError](err); ok {
		return local
	} else if err == nil {
		return nil
	}
	return fmt.Errorf("object %s: %w", o.name(), err)
}

// content reads an object, and remembers what a decoder's error would hide.
type content struct {
	io.Closer
	from   io.Reader
	object object
	digest hash.Hash
	bytes  int64
	err    error // the first, including io.EOF
}

func (r *Reader) open(ctx context.Context, o object) (*content, error) {
	body, err := r.Store.Get(ctx, o.name())
	switch {
	case err == nil:
		return &content{Closer: body, from: contextReader{ctx, body}, object: o, digest: sha256.New()}, nil
	case errors.Is(err, objstore.ErrCold) && o.coldClass != "":
		err = fmt.Errorf("its storage class is %s; %w", o.coldClass, objstore.ErrCold)
	case errors.Is(err, fs.ErrNotExist):
		var listed bool
		if listed, err = r.Store.Has(ctx, o.name()); err == nil && listed {
			return nil, errMissing
		} else if err == nil {
			return nil, errRemoved
		}
	}
	return nil, fmt.Errorf("%w: %w", errUnread, err)
}

func (c *content) Read(b []byte) (n int, err error) {
	if c.err == nil {
		n, c.err = c.from.Read(b)
		c.digest.Write(b[:n])
		c.bytes += int64(n)
	}
	return n, c.err
}

// check reads the rest, and returns an error unless the object has arrived whole and matches its
// name.
func (c *content) check() error {
	switch _, err := io.Copy(io.Discard, c); {
	case errors.Is(err, fs.ErrNotExist):
		return errRemoved
	case err != nil:
		return fmt.Errorf("%w: %w", errUnread, err)
	case c.bytes < c.object.size:
		return fmt.Errorf("%w: the store sent %d of its %d bytes", errUnread, c.bytes, c.object.size)
	case c.bytes > c.object.size || !bytes.Equal(c.digest.Sum(nil), c.object.digest[:]):
		return errDigest
	}
	return nil
}

// readBase passes a base to read, and checks it against its name.
func (r *Reader) readBase(ctx context.Context, o object, read func(*backupfile.Reader) error) error {
	body, err := r.open(ctx, o)
	if err != nil {
		return objectError(o, err)
	}
	defer body.Close()
	shown := r.Progress.begin("reading a base", uint64(o.size))
	defer shown.Close()
	err = r.decodeBase(io.TeeReader(body, shown), o, read)
	if !errors.Is(err, ErrNoKey) && !errors.As(err, new(workDirError)) { // corruption can cause any other
		err = cmp.Or(body.check(), err)
	}
	return objectError(o, err)
}

func (r *Reader) decodeBase(body io.Reader, o object, read func(*backupfile.Reader) error) error {
	plain, err := r.Keys.Decrypt(body)
	if err != nil {
		return err
	}
	file, err := backupfile.NewReader(plain)
	if err != nil {
		return err
	}
	h := file.Header
	if cluster, _ := o.chain.split(); h.Cluster != cluster || o.Point.compare(Point{h.Index, baseTime(h)}) != 0 {
		return errors.New("it is another backup than its name says")
	}
	return read(file)
}

// download is the verified content of a log object.
type download struct {
	data []byte
	err  error
	done sync.WaitGroup
}

// downloads yields the objects' positions and contents in order.
func (r *Reader) downloads(ctx context.Context, objects []object) iter.Seq2[int, *download] {
	return func(yield func(int, *download) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var running [prefetchObjects]download
		defer func() {
			cancel()
			for i := range running {
				running[i].done.Wait()
			}
		}()
		next, bytes := 0, int64(0)
		for i := range objects {
			for ; next == i || next < min(len(objects), i+prefetchObjects) && bytes+objects[next].size <= prefetchBytes; next++ {
				d, o := &running[next%prefetchObjects], objects[next]
				d.done.Go(func() { d.data, d.err = r.download(ctx, o) })
				bytes += o.size
			}
			d := &running[i%prefetchObjects]
			d.done.Wait()
			if !yield(i, d) {
				return
			}
			d.data, bytes = nil, bytes-objects[i].size
		}
	}
}

func (r *Reader) download(ctx context.Context, o object) ([]byte, error) {
	if o.size < 0 || o.size > maxLogObjectBytes {
		return nil, fmt.Errorf("it is corrupt: no log object has %d bytes", o.size)
	}
	body, err := r.open(ctx, o)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	data := make([]byte, o.size)
	_, _ = io.ReadFull(body, data) // if it fails, so does check
	return data, body.check()
}
