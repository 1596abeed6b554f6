package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"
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
	case err != nil && a.replaceable(o):
		a.config.Logger.Warn("replacing a base that cannot be uploaded with a new one", "index", o.Index, "error", err)
		if err := a.spool.update(o.chain, func(v *view) { v.Base.Index = 0 }); err != nil {
			return err
		}
		return a.spool.remove(o, false)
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
			v.Base.StoredSequence, v.BaseStored, v.Location = o.sequence, time.Now(), a.config.Location
		})
		a.checkDue.Store(true)
	}
	if err != nil && !errors.Is(err, errChainEnded) {
		return err
	}
	return a.spool.remove(o, intact)
}

// replaceable reports whether an object is a base that blocks the next one, although the store has
// an earlier base and the log up to it.
func (a *Archiver) replaceable(o object) bool {
	v := a.spool.view()
	return o.kind == baseKind && o.chain == v.Chain && v.Base.StoredSequence > 0 && v.Log.Index >= o.Index &&
		v.Stored.After(o.Time) && elapsed(v.Base.Taken, a.config.BaseEvery)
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
	if err := a.checkPresent(ctx); errors.Is(err, errAbsent) { // a store that cannot list may still write
		return true, err
	}
	if err = a.config.Store.Put(ctx, o.name(), io.NewSectionReader(f, 0, o.size)); err == nil {
		a.witness.Store(new(o.name()))
	}
	return true, err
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
