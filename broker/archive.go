package broker

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/logstream"
)

const (
	maxLogStreams = 2 // per node
	// logStreamInterval is how often a log stream gets the new entries and a heartbeat.
	logStreamInterval = 250 * time.Millisecond
	logStreamBuffer   = 256 << 10 // bytes
)

// logNode is a Node whose log can be read.
type logNode interface {
	ReadLog(from uint64) (*cluster.LogReader, error)
}

var _ logNode = (*cluster.Node)(nil)

// StreamLog serves the management API, whose ctx carries an administrator's login. It writes the
// committed entries from an index on, or for 0 the future ones, as package logstream describes. It ends
// with an error, which is cluster.ErrNotInLog if this node lacks an entry. It is audited, and checks the
// login throughout.
func (b *Broker) StreamLog(ctx context.Context, client Client, from uint64, w io.Writer) error {
	id, ok := auth.FromContext(ctx)
	if !ok {
		return errorf(fsm.AccessRefused, "ACCESS_REFUSED - the request has no login")
	}
	reader, err := b.openLog(ctx, id, from)
	if err == nil {
		defer b.logStreams.Add(-1)
		if b.logStreams.Add(1) > maxLogStreams {
			err = errorf(Overloaded, "OVERLOADED - this node is already sending its log to %d clients", maxLogStreams)
		}
	}
	b.control.audit.Action("log.read", actorOf(id, client), err, slog.Uint64("from", from))
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(contextWriter{ctx, w}, logStreamBuffer)
	err = logstream.WriteHeader(out, logstream.Header{Cluster: b.node.ClusterID()})
	for due := time.Tick(logStreamInterval); err == nil; {
		if err = b.sendLog(ctx, id, reader, out); err == nil {
			select {
			case <-due:
			case <-ctx.Done():
				err = context.Cause(ctx)
			}
		}
	}
	return err
}

// permitLog also refuses while this node lacks messages, because its hash would spoil an archive.
func (b *Broker) permitLog(ctx context.Context, id *auth.Identity) error {
	if err := b.permitBackup(ctx, id); err != nil {
		return err
	}
	if err := b.machine.Incomplete(); err != nil {
		return errorf(Overloaded, "OVERLOADED - this node cannot send its log until it is repaired: %v", err)
	}
	return nil
}

func (b *Broker) openLog(ctx context.Context, id *auth.Identity, from uint64) (*cluster.LogReader, error) {
	if err := b.permitLog(ctx, id); err != nil {
		return nil, err
	}
	node, ok := b.node.(logNode)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	applied, _ := b.machine.Applied()
	if from > applied+1 { // the client has read another history
		return nil, cluster.ErrNotInLog
	}
	return node.ReadLog(cmp.Or(from, applied+1))
}

// sendLog writes everything that has been confirmed so far, and a heartbeat that says so.
func (b *Broker) sendLog(ctx context.Context, id *auth.Identity, reader *cluster.LogReader, out *bufio.Writer) error {
	beat := logstream.Heartbeat{Time: b.Now(), FeatureLevel: b.FeatureLevel()}
	if err := b.permitLog(ctx, id); err != nil { // its barrier fails on a partitioned node
		return err
	}
	beat.Index, beat.Hash = b.machine.Hash()
	err := reader.ReadTo(ctx, beat.Index, func(e cluster.LogEntry) error {
		return logstream.Write(out, logstream.Record{Kind: logstream.Kind(e.Type), Index: e.Index, Term: e.Term, Data: e.Data})
	})
	if err != nil {
		return err
	}
	_ = logstream.Write(out, beat.Record()) // if it fails, so does Flush
	return out.Flush()
}

// RestoreQueue calls load with a session that may keep any user_id, if the user of the Inspection is an
// administrator. It is audited. Only one call runs at a time.
func (b *Broker) RestoreQueue(ctx context.Context, as *Inspection, client Client, vhost, queue string,
	load func(*Session) error) (err error) {
	id := as.identity
	defer func() {
		b.control.audit.Action("queue.restore", actorOf(id, client), err, slog.String("vhost", vhost), slog.String("queue", queue))
	}()
	if _, _, err := b.authorizeOnLeader(ctx, id, auth.Administrator); err != nil {
		return err
	}
	defer b.queueRestores.Add(-1)
	if b.queueRestores.Add(1) > 1 {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - another queue is being restored; try again later")
	}
	s, err := b.OperateAs(auth.Embedded(id.Name), client, vhost)
	if err != nil {
		return err
	}
	defer s.Close()
	return load(s)
}
