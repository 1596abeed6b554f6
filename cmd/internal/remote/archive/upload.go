package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
)

// upload waits for an object of one kind, and moves it from the spool to the store.
func (a *Archiver) upload(ctx context.Context, k kind) error {
	v, err := a.spool.wait(ctx, func(v view) bool { return len(v.waiting[k]) > 0 })
	if err != nil {
		return err
	}
	o := v.waiting[k][0]
	intact, err := a.put(ctx, o)
	switch {
	case err != nil:
		a.checkDue.Store(true) // a store may lose objects when it fails
	case !intact:
		err = a.endChain(o.chain, "a file in the spool is corrupt or missing: "+o.name())
	case k == baseKind:
		a.config.Logger.Info("stored a base", "chain", o.chain, "index", o.Index, "bytes", o.size)
		err = a.spool.update(o.chain, func(v *view) {
			if v.Base.StoredSequence == 0 || a.config.LogEvery == 0 || o.Time.After(v.Stored) {
				v.Stored = o.Time
			}
			v.Base.StoredSequence = o.sequence
		})
		a.checkDue.Store(true)
	}
	if err != nil && !errors.Is(err, errChainEnded) {
		return err
	}
	return a.spool.remove(o, intact)
}

// put uploads a spooled object, if it is intact.
func (a *Archiver) put(ctx context.Context, o object) (intact bool, err error) {
	f, err := os.Open(a.spool.objects.Path(o.name()))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer f.Close()
	digest := sha256.New()
	if _, err := io.Copy(digest, contextReader{ctx, f}); err != nil || !bytes.Equal(digest.Sum(nil), o.digest[:]) {
		return false, err
	}
	return true, a.config.Store.Put(ctx, o.name(), io.NewSectionReader(f, 0, o.size))
}

// contextReader fails once its context has ended.
type contextReader struct {
	ctx  context.Context
	from io.Reader
}

func (r contextReader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.from.Read(b)
}
