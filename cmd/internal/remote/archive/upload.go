package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"
)

// checkInterval is how often the archiver checks that the store still has the current chain.
const checkInterval = 5 * time.Minute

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

// maintain waits until a check is due, checks the store, and prunes it once after each base.
func (a *Archiver) maintain(ctx context.Context) error {
	began := time.Now()
	v, err := a.spool.wait(ctx, func(v view) bool {
		return v.Chain != "" && v.Base.StoredSequence > 0 && (a.checkDue.Load() || time.Since(began) >= checkInterval)
	})
	if err != nil {
		return err
	}
	a.checkDue.Store(false)
	v = a.spool.view()
	newest, err := a.checkStore(ctx, v)
	if err == nil && newest != a.prunedAt && a.config.Keep > 0 {
		if err = a.prune(ctx, v, newest); err == nil {
			a.prunedAt = newest
		}
	}
	if err != nil {
		a.checkDue.Store(true)
	}
	return err
}

// checkStore returns the chain's newest stored base. It ends the chain unless the store and the spool
// hold that base and exactly the log since.
func (a *Archiver) checkStore(ctx context.Context, v view) (newest object, err error) {
	if v.Chain == "" || v.Base.StoredSequence == 0 {
		return newest, errChainEnded
	}
	var c Chain
	from := v.Base.StoredSequence
	if err := visitObjects(ctx, a.config.Store, v.Chain.prefix(), v.Chain.before(from), c.add); err != nil {
		return newest, err
	}
	for _, o := range v.waiting[logKind] {
		if o.chain == v.Chain {
			c.add(o)
		}
	}
	c.findRanges()
	cause := "objects of the chain are missing or repeated in the store"
	if len(c.logs) > 0 && c.logs[len(c.logs)-1].sequence > a.spool.view().Log.Sequence {
		cause = "the store has objects that a copy of the state directory has written"
	} else if len(c.bases) > 0 && from+uint64(len(c.consecutiveLogs(from))) > v.Log.Sequence {
		return c.bases[len(c.bases)-1], nil
	}
	if err := a.endChain(v.Chain, cause); err != nil {
		return newest, err
	}
	return newest, errChainEnded
}

// prune deletes what precedes the newest base that is older than Keep, in the archiver's own chains.
// The age must hold by both the cluster's and the archiver's clock.
func (a *Archiver) prune(ctx context.Context, v view, newest object) error {
	cutoff := slices.MinFunc([]time.Time{newest.Time, time.Now()}, time.Time.Compare).Add(-a.config.Keep)
	var gone []chainID
	found := false // that base is in a later chain
	for _, id := range slices.Backward(v.Chains) {
		var c Chain
		if err := visitObjects(ctx, a.config.Store, id.prefix(), "", c.add); err != nil {
			return err
		}
		c.findRanges()
		bases, logs := c.bases, c.logs // those to delete
		if !found && len(bases) > 0 {
			kept := 0
			for i := 0; i < len(bases) && !bases[i].Time.After(cutoff); i++ {
				kept, found = i, true
			}
			bases, logs = bases[:kept], logs[:findSequence(logs, bases[kept].sequence)]
		} else if id == v.Chain || slices.ContainsFunc(v.waiting[logKind], func(o object) bool { return o.chain == id }) {
			continue
		} else {
			gone = append(gone, id)
		}
		for _, o := range slices.Concat(bases, logs) {
			if err := errors.Join(ctx.Err(), a.config.Store.Delete(ctx, o.name())); err != nil {
				return err
			}
		}
		if len(bases)+len(logs) > 0 {
			a.config.Logger.Info("pruned the archive", "chain", id, "bases", len(bases), "log_objects", len(logs))
		}
	}
	for _, id := range gone {
		_ = os.Remove(a.spool.objects.Path(string(id))) // an empty directory, if any
	}
	return a.spool.update(v.Chain, func(v *view) {
		v.Chains = slices.DeleteFunc(slices.Clone(v.Chains), func(id chainID) bool { return slices.Contains(gone, id) })
	})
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
