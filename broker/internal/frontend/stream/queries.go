package stream

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
)

func needs(anyOf ...auth.Permission) []auth.Permission { return anyOf }

// query describes one stream. A stream that is missing or forbidden is an error.
func (n *connection) query(ctx context.Context, stream string, q frontend.StreamQuery) (frontend.StreamInfo, error) {
	q.Names = []string{stream}
	list, err := n.channel.QueryStreams(ctx, q)
	if err != nil {
		return frontend.StreamInfo{}, err
	}
	return list[0], outcomeError(list[0].Outcome)
}

// queryAll describes any number of streams.
func (n *connection) queryAll(ctx context.Context, streams []string, anyOf ...auth.Permission) (all []frontend.StreamInfo, err error) {
	for names := range slices.Chunk(streams, frontend.MaxStreamsQueried) {
		list, err := n.channel.QueryStreams(ctx, frontend.StreamQuery{Names: names, Needs: anyOf})
		if err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	return all, nil
}

func (n *connection) answerNumber(r *frame.Request, v uint64) {
	n.answer(r, frame.OK, func(f frame.Builder) frame.Builder { return f.Uint64(v) })
}

func (n *connection) querySequence(ctx context.Context, r *frame.Request) error {
	n.channel.AwaitIdle() // the leader then has the earlier publishes
	info, err := n.query(ctx, r.Name, frontend.StreamQuery{Needs: needs(auth.Read), Reference: &r.Reference})
	switch {
	case err != nil:
	case info.LastID == nil:
		n.answerNumber(r, 0)
	default:
		n.answerNumber(r, *info.LastID)
	}
	return err
}

func (n *connection) queryOffset(ctx context.Context, r *frame.Request) error {
	if err := n.offsets.flush(ctx); err != nil {
		return err
	}
	info, err := n.query(ctx, r.Name, frontend.StreamQuery{Needs: needs(auth.Read), Reference: &r.Reference})
	switch {
	case err != nil:
		return err
	case info.Offset == nil:
		return refuse(frame.NoOffset, "no offset is stored under this name")
	}
	n.answerNumber(r, *info.Offset)
	return nil
}

// queryAfterPublishes is query for the answers that reflect the connection's publishes, unless those are
// blocked. A consumer must not wait for an alarm to end.
func (n *connection) queryAfterPublishes(ctx context.Context, r *frame.Request) (frontend.StreamInfo, error) {
	if !n.session.HasAlarm() {
		n.channel.AwaitIdle()
	}
	return n.query(ctx, r.Name, frontend.StreamQuery{Needs: needs(auth.Read), Start: r.Start})
}

func (n *connection) resolveOffset(ctx context.Context, r *frame.Request) error {
	info, err := n.queryAfterPublishes(ctx, r)
	if err == nil {
		n.answer(r, frame.OK, func(f frame.Builder) frame.Builder {
			return f.Uint16(uint16(streamarg.AtOffset)).Uint64(streamarg.Offset(info.Start))
		})
	}
	return err
}

// streamStats describes each message as a chunk of its own.
func (n *connection) streamStats(ctx context.Context, r *frame.Request) error {
	info, err := n.queryAfterPublishes(ctx, r)
	if err != nil {
		return err
	}
	first, last := streamarg.Offset(info.First), streamarg.Offset(info.Next-1)
	if info.First == info.Next {
		first = 1<<64 - 1 // -1
		if !info.Ages {   // so it has never had a message, whatever its next offset
			last = first
		}
	}
	n.answer(r, frame.OK, func(f frame.Builder) frame.Builder {
		return f.Count(4).Text("first_chunk_id").Uint64(first).Text("last_chunk_id").Uint64(last).
			Text("committed_chunk_id").Uint64(last).Text("committed_offset").Uint64(last)
	})
	return nil
}

// metadata names this node as the leader of every stream, and as each of its replicas. Some clients
// derive their number of attempts to reach a node from the number of replicas.
func (n *connection) metadata(ctx context.Context, r *frame.Request) error {
	infos, err := n.queryAll(ctx, r.Names, auth.Read, auth.Write)
	if err != nil {
		return err
	}
	const self, nobody = 0, 1<<16 - 1
	replicas := max(n.server.config.Members()-1, 0)
	n.Out.Append(func(b []byte) []byte {
		f := frame.Begin(b, frame.Metadata|frame.Response).Uint32(r.Correlation)
		f = f.Count(1).Uint16(self).Text(n.address.Host).Uint32(uint32(n.address.Port)).Count(len(infos))
		for i, info := range infos {
			f = f.Text(r.Names[i])
			if refused := closeOf(outcomeError(info.Outcome)); refused != nil {
				f = f.Code(refused.code).Uint16(nobody).Count(0)
				continue
			}
			f = f.Code(frame.OK).Uint16(self).Count(replicas)
			for range replicas {
				f = f.Uint16(self)
			}
		}
		return f.End()
	})
	return nil
}

// partitions handles Partitions and Route.
func (n *connection) partitions(ctx context.Context, r *frame.Request) error {
	q := frontend.StreamQuery{Needs: needs(auth.Read, auth.Write)}
	if r.Key == frame.Route {
		q = frontend.StreamQuery{Needs: needs(auth.Write), Key: &r.Reference}
	}
	super, err := n.channel.QueryPartitions(ctx, r.Name, q)
	if err != nil {
		return err
	}
	names := make([]string, len(super.Partitions))
	for i, p := range super.Partitions {
		names[i] = p.Stream
	}
	n.answer(r, frame.OK, func(f frame.Builder) frame.Builder { return f.Texts(names) })
	return nil
}
