package archive

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/logstream"
)

const (
	// logObjectBytes is the size of the entries at which a log object ends early.
	logObjectBytes = 16 << 20
	zstdWindow     = 1 << 20
)

// checkSpool returns an error while reading must wait for uploads.
func (a *Archiver) checkSpool(v view) error {
	switch {
	case v.bytes[logKind] == 0:
		return nil
	case v.bytes[logKind] >= a.config.SpoolBytes:
		return errors.New("the spool has reached --spool-bytes")
	}
	return a.checkSpace(v, 0)
}

// readLog spools the log from one node until that fails. If final is set, it returns nil only once
// it has spooled the first heartbeat.
func (a *Archiver) readLog(ctx context.Context, final bool) error {
	v, err := a.spool.wait(ctx, func(v view) bool { return v.Chain != "" && a.checkSpool(v) == nil })
	if err != nil {
		return err
	}
	from := v.Log.Index + 1
	if v.Log.Entry != "" {
		from-- // copied data directories can repeat the cluster's ID, an index and a term
	}
	body, err := a.config.Cluster.Log(ctx, from)
	if errors.Is(err, ErrLogGone) {
		return cmp.Or(a.endChain(v.Chain, err.Error()), errChainEnded)
	} else if err != nil {
		return err
	}
	defer body.Close()
	stream := bufio.NewReaderSize(body, 64<<10)
	if same, err := continues(stream, v.state); err != nil {
		return err
	} else if !same {
		return cmp.Or(a.endChain(v.Chain, "the cluster's ID or history differs from the archived one"), errChainEnded)
	}
	a.config.Logger.Info("reading the log", "chain", v.Chain, "index", v.Log.Index)
	w := &logWriter{spool: a.spool, recipients: a.config.Recipients, chain: v.Chain, end: v.Log}
	defer w.discard()
	err = a.copyLog(stream, w, final)
	if failed := w.finish(); failed != nil || final || w.end.Sequence == v.Log.Sequence || ctx.Err() != nil {
		return errors.Join(err, failed)
	}
	a.config.Logger.Warn("the log stream has ended", "error", err)
	poll.Sleep(ctx, firstRetry)
	return nil
}

// findLogEnd returns the cluster's ID and its current point.
func (a *Archiver) findLogEnd(ctx context.Context) (cluster string, end Point, err error) {
	body, err := a.config.Cluster.Log(ctx, 0)
	if err != nil {
		return "", end, err
	}
	defer body.Close()
	h, err := logstream.ReadHeader(body)
	var r logstream.Record
	for err == nil && r.Kind.IsEntry() {
		r, err = logstream.Read(body)
	}
	beat, invalid := r.Heartbeat()
	return h.Cluster, Point{beat.Index, beat.Time}, cmp.Or(err, invalid)
}

// continues reads the start of a stream, and reports whether it belongs to the archived history.
func continues(stream io.Reader, s state) (bool, error) {
	h, err := logstream.ReadHeader(stream)
	if cluster, _ := s.Chain.split(); err != nil || h.Cluster != cluster || s.Log.Entry == "" {
		return h.Cluster == cluster, err
	}
	first, err := logstream.Read(stream)
	return entryDigest(first) == s.Log.Entry, err
}

func entryDigest(r logstream.Record) string {
	digest := sha256.New()
	_ = logstream.Write(digest, r) // a hash never fails
	return hex.EncodeToString(digest.Sum(nil))
}

// copyLog returns after an error or, if final is set, a heartbeat.
func (a *Archiver) copyLog(stream io.Reader, w *logWriter, final bool) error {
	var finished time.Time
	for {
		r, err := logstream.Read(stream)
		if err == nil {
			err = w.add(r)
		}
		if err != nil {
			return err
		}
		if w.level > fsm.MaxFeatureLevel() {
			a.warnNewerLevel(w.level)
		}
		if r.Kind == logstream.KindHeartbeat && final {
			return nil
		}
		due := r.Kind == logstream.KindHeartbeat && time.Since(finished) >= a.config.LogEvery
		if due || w.bytes >= logObjectBytes {
			finished = time.Now()
			if err := w.finish(); err != nil {
				return err
			}
			if err := a.checkSpool(a.spool.view()); err != nil {
				return fmt.Errorf("%w; a gap follows unless the store recovers soon", err)
			}
		}
	}
}

// logWriter divides a stream into a chain's log objects. Only finish may follow an error.
type logWriter struct {
	spool      *spool
	recipients Recipients
	chain      chainID
	end        logState // Point includes the unfinished object
	level      uint16   // of the last heartbeat

	file     *spoolFile // nil between objects
	encoder  *zstd.Encoder
	bytes    int
	command  logstream.Record   // the last one
	deferred []logstream.Record // Raft's own entries, which are written with the next command
}

func (w *logWriter) add(r logstream.Record) error {
	end := w.end.Point
	if !r.Kind.IsEntry() {
		beat, err := r.Heartbeat()
		if err != nil {
			return err
		} else if beat.Index != end.Index || len(w.deferred) > 0 {
			return fmt.Errorf("the node sent a heartbeat for index %d after index %d", beat.Index, end.Index)
		}
		end.Time, w.level = beat.Time, beat.FeatureLevel
	} else if next := end.Index + uint64(len(w.deferred)) + 1; r.Index != next {
		return fmt.Errorf("the node sent entry %d instead of %d", r.Index, next)
	} else if r.Kind != logstream.Command {
		w.deferred = append(w.deferred, r)
		return nil
	} else {
		end.Index, w.command = r.Index, r
	}
	for _, r := range append(w.deferred, r) {
		if err := w.write(r); err != nil {
			w.discard()
			return err
		}
	}
	w.end.Point, w.deferred = end, nil
	return nil
}

func (w *logWriter) write(r logstream.Record) error {
	if w.file == nil {
		if err := w.begin(); err != nil {
			return err
		}
	}
	w.bytes += len(r.Data)
	return logstream.Write(w.encoder, r)
}

func (w *logWriter) begin() (err error) {
	if w.encoder == nil {
		w.encoder, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(zstdWindow))
		if err != nil {
			return err
		}
	}
	if w.file, err = w.spool.create(logKind, w.recipients); err != nil {
		return err
	}
	w.encoder.Reset(w.file)
	h := logstream.Header{Sequence: w.end.Sequence + 1, Previous: w.end.Digest}
	h.Cluster, h.Chain = w.chain.split()
	return logstream.WriteHeader(w.encoder, h)
}

// finish spools the unfinished object, if there is one.
func (w *logWriter) finish() error {
	if w.file == nil {
		return nil
	}
	defer w.discard()
	if err := w.encoder.Close(); err != nil {
		return err
	}
	end := w.end
	end.Sequence++
	if w.command.Index > 0 {
		end.Entry, w.command = entryDigest(w.command), logstream.Record{}
	}
	o := object{Point: end.Point, chain: w.chain, kind: logKind, sequence: end.Sequence}
	err := w.spool.commit(w.file, o, func(v *view, o object) {
		end.Digest = hex.EncodeToString(o.digest[:])
		v.Log = end
	})
	if err == nil {
		w.end = end
	}
	return err
}

func (w *logWriter) discard() {
	if w.file != nil {
		w.file.file.Discard()
	}
	w.file, w.bytes = nil, 0
}
