package stream

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	maxPartitions = 1000
	// concurrentChanges lets the declarations of a super stream share log entries.
	concurrentChanges = 32
)

// streamArguments converts the arguments of a Create. It ignores unknown ones, as RabbitMQ does.
func streamArguments(properties []frame.Property) (b []byte, err error) {
	b, err = amqp091.AppendField(nil, "x-queue-type", "stream")
	for i := 0; i < len(properties) && err == nil; i++ {
		switch p := properties[i]; p.Key {
		case "max-age", "queue-leader-locator":
			b, err = amqp091.AppendField(b, "x-"+p.Key, p.Value)
		case "max-length-bytes", "initial-cluster-size", "stream-max-segment-size-bytes", "stream-filter-size-bytes":
			// Some clients say "no limit" with the largest unsigned number, which becomes the largest signed one.
			number, invalid := strconv.ParseInt(strings.TrimSpace(p.Value), 10, 64)
			if invalid != nil && !errors.Is(invalid, strconv.ErrRange) {
				return nil, refuse(frame.PreconditionFailed, "%s must be a whole number, not %.40q", p.Key, p.Value)
			}
			b, err = amqp091.AppendField(b, "x-"+p.Key, number)
		}
	}
	return b, err
}

func checkName(name string) error {
	if !utf8.ValidString(name) || strings.ContainsAny(name, "\r\n") { // definitions and other protocols could not refer to it
		return refuse(frame.PreconditionFailed, "the name %.40q must be valid UTF-8 without line breaks", name)
	}
	if name == "" || len(name) > fsm.MaxNameBytes || strings.HasPrefix(name, "amq.") {
		return refuse(frame.PreconditionFailed, `the name %.40q must have 1 to %d bytes, and must not start with "amq."`, name, fsm.MaxNameBytes)
	}
	return nil
}

func isMissing(err error) bool {
	r := refusalOf(err)
	return r != nil && r.code == frame.NoStream
}

func (n *connection) declareStream(ctx context.Context, name string, arguments []byte) error {
	_, err := n.channel.DeclareQueue(ctx, broker.Queue{Name: name, Durable: true, Arguments: arguments})
	return err
}

func (n *connection) create(ctx context.Context, r *frame.Request) error {
	if err := checkName(r.Name); err != nil {
		return err
	}
	arguments, err := streamArguments(r.Properties)
	if err != nil {
		return err
	}
	_, err = n.query(ctx, r.Name, frontend.StreamQuery{Needs: needs(auth.Configure)})
	exists := err == nil
	if exists || isMissing(err) {
		err = n.declareStream(ctx, r.Name, arguments)
	}
	switch {
	case err != nil:
		return err
	case exists:
		return refuse(frame.StreamExists, "the stream exists")
	}
	n.answer(r, frame.OK, nil)
	return nil
}

func (n *connection) delete(ctx context.Context, r *frame.Request) error {
	info, err := n.query(ctx, r.Name, frontend.StreamQuery{Needs: needs(auth.Configure)})
	if err == nil {
		err = n.channel.DeleteStream(ctx, r.Name, info.Number)
	}
	if err == nil {
		n.answer(r, frame.OK, nil)
		n.drop(r.Name)
	}
	return err
}

// each calls change for 0 to count-1, several at a time, until one fails.
func each(ctx context.Context, count int, change func(ctx context.Context, i int) error) error {
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(concurrentChanges)
	for i := 0; i < count && failed.Err() == nil; i++ {
		group.Go(func() error { return change(ctx, i) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

func checkSuperStream(r *frame.Request) error {
	count := len(r.Names)
	if count == 0 || count > maxPartitions || len(r.Keys) != count || len(slices.Compact(slices.Sorted(slices.Values(r.Names)))) != count {
		return refuse(frame.PreconditionFailed, "a super stream needs 1 to %d different partitions, and a binding key for each", maxPartitions)
	}
	for i, name := range r.Names {
		if err := checkName(name); err != nil {
			return err
		}
		if len(r.Keys[i]) > fsm.MaxNameBytes || !utf8.ValidString(r.Keys[i]) {
			return refuse(frame.PreconditionFailed, "a binding key must be valid UTF-8 of at most %d bytes", fsm.MaxNameBytes)
		}
	}
	return checkName(r.Name)
}

// createSuperStream binds the first partition last. A repetition can thus complete an interrupted
// creation, and yet never adds partitions to a complete one, which would move keys between them.
func (n *connection) createSuperStream(ctx context.Context, r *frame.Request) error {
	arguments, err := streamArguments(r.Properties)
	if err == nil {
		err = checkSuperStream(r)
	}
	creation := &streamarg.Creation{Name: r.Name, Streams: r.Names, Keys: r.Keys, Arguments: arguments}
	if err == nil {
		err = n.checkExisting(ctx, creation)
	}
	if err == nil {
		err = n.permitCreation(ctx, r)
	}
	if err == nil { // removing parts after a refusal could break another client's creation of the same ones
		err = n.channel.CheckCreation(ctx, creation)
	}
	if err == nil {
		err = each(ctx, len(r.Names), func(ctx context.Context, i int) error { return n.declareStream(ctx, r.Names[i], arguments) })
	}
	if err == nil {
		err = n.channel.DeclareExchange(ctx, broker.Exchange{Name: r.Name, Kind: "direct", Durable: true,
			Arguments: creation.ExchangeArguments()})
	}
	if err == nil { // a concurrent creation with other partitions may have declared the exchange first
		err = n.checkExisting(ctx, creation)
	}
	bind := func(ctx context.Context, i int) error {
		return n.channel.Bind(ctx, broker.Binding{Source: r.Name, Destination: r.Names[i], Key: r.Keys[i],
			Arguments: streamarg.BindingArguments(i)})
	}
	if err == nil {
		err = each(ctx, len(r.Names)-1, func(ctx context.Context, i int) error { return bind(ctx, i+1) })
	}
	if err == nil {
		err = bind(ctx, 0)
	}
	if err == nil {
		n.answer(r, frame.OK, nil)
	}
	return err
}

// checkExisting refuses a creation unless its exchange is missing, or is an incomplete one of its own.
func (n *connection) checkExisting(ctx context.Context, c *streamarg.Creation) error {
	super, err := n.channel.QueryPartitions(ctx, c.Name, frontend.StreamQuery{Needs: needs(auth.Configure)})
	switch {
	case isMissing(err):
	case err != nil:
		return err
	case len(super.Partitions) > 0 && super.Partitions[0].Order <= 0:
		return refuse(frame.StreamExists, "the super stream exists")
	case !super.Marked:
		return refuse(frame.PreconditionFailed, "exchange %q exists, and is not a super stream", c.Name)
	case super.Digest != "" && super.Digest != c.Digest(), slices.ContainsFunc(super.Partitions, func(p streamarg.Partition) bool {
		return p.Order >= int64(len(c.Streams)) || c.Streams[p.Order] != p.Stream
	}):
		return refuse(frame.PreconditionFailed, "super stream %q is incomplete, and has other partitions; delete it first", c.Name)
	}
	return nil
}

// permitCreation checks the permissions that a super stream needs besides configure on its exchange.
func (n *connection) permitCreation(ctx context.Context, r *frame.Request) error {
	if _, err := n.channel.QueryPartitions(ctx, r.Name, frontend.StreamQuery{Needs: needs(auth.Read), Key: new("")}); err != nil && !isMissing(err) {
		return err
	}
	for _, permission := range needs(auth.Configure, auth.Write) {
		infos, err := n.queryAll(ctx, r.Names, permission)
		for i := 0; i < len(infos) && (err == nil || isMissing(err)); i++ {
			err = outcomeError(infos[i].Outcome)
		}
		if err != nil && !isMissing(err) {
			return err
		}
	}
	return nil
}

func (n *connection) deleteSuperStream(ctx context.Context, r *frame.Request) error {
	super, err := n.channel.QueryPartitions(ctx, r.Name, frontend.StreamQuery{Needs: needs(auth.Configure)})
	if err != nil {
		return err
	}
	if !super.Marked { // streams that are bound to an ordinary exchange are not its parts
		return refuse(frame.NoStream, "exchange %q is not a super stream", r.Name)
	}
	// Nor is a stream that someone has bound to receive copies.
	super.Partitions = slices.DeleteFunc(super.Partitions, func(p streamarg.Partition) bool { return p.Order < 0 })
	err = each(ctx, len(super.Partitions), func(ctx context.Context, i int) error {
		return n.channel.DeleteStream(ctx, super.Partitions[i].Stream, super.Partitions[i].Number)
	})
	if err == nil {
		err = n.channel.DeleteExchange(ctx, r.Name, false)
	}
	if err != nil {
		return err
	}
	n.answer(r, frame.OK, nil)
	for _, p := range super.Partitions {
		n.drop(p.Stream)
	}
	return nil
}
