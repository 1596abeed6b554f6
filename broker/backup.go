package broker

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/repair"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/backupfile"
)

const (
	// maxBackups limits the concurrent backups of one node. Each keeps the messages of its state in
	// memory and on disk, even after they have been consumed.
	maxBackups = 2
	// Clients wait 10 s for the first byte of a backup, and a minute for each further one.
	backupFirstByte, backupNextByte = 2 * time.Second, 30 * time.Second
)

// Backup writes a backup file for an administrator, and is audited. The file holds everything that
// was confirmed before the call. Any node that has caught up can write it, and a leader change does
// not interrupt it.
//
// If Backup fails before it has written anything, the codes NoLeader and Overloaded mean that
// another node may succeed. A later failure is also recorded at the end of the file.
func (b *Broker) Backup(ctx context.Context, id *auth.Identity, client Client, w io.Writer) (err error) {
	var header backupfile.Header
	defer func() {
		b.control.audit.Action("backup", actorOf(id, client), err, slog.Uint64("index", header.Index),
			slog.Uint64("messages", header.Messages), slog.Uint64("bytes", header.ExportBytes))
	}()
	if err := b.permitBackup(ctx, id); err != nil {
		return err
	}
	defer b.backups.Add(-1)
	if b.backups.Add(1) > maxBackups {
		return errorf(Overloaded, "OVERLOADED - this node is already writing %d backups; try again later", maxBackups)
	}
	var file *backupfile.Writer
	early := newEarlyWriter(w)
	defer early.stop()
	created := b.Now().UTC().Truncate(time.Second)
	err = b.machine.ExportIntact(func(h fsm.ExportHead) (_ io.Writer, err error) {
		self := b.node.Self()
		header = backupfile.Header{Created: created, Release: self.Version,
			Cluster: b.node.ClusterID(), Node: self.NodeID, Index: h.Index, FeatureLevel: h.FeatureLevel,
			Messages: h.Messages, ExportBytes: h.Bytes}
		file, err = backupfile.NewWriter(early, header)
		return contextWriter{ctx, file}, err
	})
	if file == nil {
		return errorf(Overloaded, "OVERLOADED - this node cannot write a backup now: %v", err)
	}
	if err == nil {
		err = file.Close()
	}
	if err != nil {
		err = repair.Explain(ctx, b.machine, err)
		file.Abort(err)
	}
	return err
}

func (b *Broker) permitBackup(ctx context.Context, id *auth.Identity) error {
	return b.permitOnAnyNode(ctx, id, "a backup")
}

// contextWriter fails with the context's cause once the context has ended.
type contextWriter struct {
	ctx context.Context
	to  io.Writer
}

func (w contextWriter) Write(b []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, context.Cause(w.ctx)
	}
	return w.to.Write(b)
}

// earlyWriter keeps a client from timing out while the length of a large backup is computed. Until
// the first Write, it sends the file's preamble byte by byte. Write then omits those bytes.
type earlyWriter struct {
	to   io.Writer
	sent int    // may be used after stop
	stop func() // ends the goroutine, and waits for it
}

func newEarlyWriter(to io.Writer) *earlyWriter {
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	w := &earlyWriter{to: to, stop: func() { cancel(); work.Wait() }}
	work.Go(func() {
		preamble := backupfile.Preamble()
		for pause := backupFirstByte; w.sent < len(preamble); pause = backupNextByte {
			select {
			case <-ctx.Done():
				return
			case <-time.After(pause):
				n, _ := to.Write(preamble[w.sent:][:1]) // Write meets the same error
				w.sent += n
			}
		}
	})
	return w
}

func (w *earlyWriter) Write(b []byte) (int, error) {
	w.stop()
	skip := min(w.sent, len(b))
	w.sent -= skip
	n, err := w.to.Write(b[skip:])
	return skip + n, err
}
