package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"sync"

	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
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

var errDigest = errors.New("it is corrupt: its SHA-256 differs from the one in its name")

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

// readBase passes a base to read, which must read all of it, and checks it against its name.
func (r *Reader) readBase(ctx context.Context, o object, read func(*backupfile.Reader) error) (err error) {
	defer func() { err = objectError(o, err) }()
	body, err := r.Store.Get(ctx, o.name())
	if err != nil {
		return err
	}
	defer body.Close()
	digest, shown := sha256.New(), r.Progress.begin("reading a base", uint64(o.size))
	defer shown.Close()
	plain, err := r.Keys.Decrypt(io.TeeReader(contextReader{ctx, body}, io.MultiWriter(digest, shown)))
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
	if err = read(file); err == nil && !bytes.Equal(digest.Sum(nil), o.digest[:]) {
		return errDigest
	}
	return err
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
	body, err := r.Store.Get(ctx, o.name())
	if err != nil {
		return nil, err
	}
	defer body.Close()
	data := make([]byte, o.size)
	if _, err := io.ReadFull(contextReader{ctx, body}, data); err != nil {
		return nil, err
	}
	if sha256.Sum256(data) != o.digest {
		return nil, errDigest
	}
	return data, nil
}
