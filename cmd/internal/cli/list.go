package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
	"github.com/warrenmq/warren/protocol/native"
)

type list struct {
	Queues      listQueues      `cmd:"" help:"List queues and streams."`
	Exchanges   listExchanges   `cmd:"" help:"List exchanges."`
	Bindings    listBindings    `cmd:"" help:"List bindings."`
	Vhosts      listVhosts      `cmd:"" help:"List virtual hosts."`
	Consumers   listConsumers   `cmd:"" help:"List consumers."`
	Connections listConnections `cmd:"" help:"List client connections to all virtual hosts, or to the one in --vhost."`
	Channels    listChannels    `cmd:"" help:"List the channels of all virtual hosts, or of the one in --vhost."`
	Shovels     listShovels     `cmd:"" help:"List shovels with their status."`
	Discards    listDiscards    `cmd:"" help:"List the ten queues that discard the most messages, in all virtual hosts or in the one in --vhost."`
	Policies    listPolicies    `cmd:"" help:"List policies."`
	Limits      listLimits      `cmd:"" help:"List virtual host and user limits."`

	Users            listUsers            `cmd:"" help:"List users."`
	Permissions      listPermissions      `cmd:"" help:"List users' permissions on all virtual hosts, or on the one in --vhost."`
	TopicPermissions listTopicPermissions `cmd:"" help:"List users' topic permissions on all virtual hosts, or on the one in --vhost."`
}

type listFlags struct {
	target
	Filter string `arg:"" optional:"" help:"List only items whose name contains this text."`
	JSON   bool   `name:"json" help:"Print JSON instead of a table."`
}

// printRows fetches a list and prints it as a table or as JSON.
func printRows[T any](ctx context.Context, l *listFlags, out io.Writer, fetch func(*client.Connection, context.Context, string) ([]T, error),
	head []string, line func(T) []any) error {
	return l.request(ctx, rowPrinter(l, out, fetch, head, line))
}

// rowPrinter returns the request that printRows makes.
func rowPrinter[T any](l *listFlags, out io.Writer, fetch func(*client.Connection, context.Context, string) ([]T, error),
	head []string, line func(T) []any) requestFunc {
	return func(ctx context.Context, conn *client.Connection) error {
		got, err := fetch(conn, ctx, l.Filter)
		if err != nil {
			return err
		}
		if l.JSON {
			if got == nil {
				got = []T{} // an empty array, not null
			}
			return printJSON(out, got)
		}
		t := newTable(out, head...)
		for _, row := range got {
			t.row(line(row)...)
		}
		return t.flush()
	}
}

// fetchFunc lists the rows whose name contains a filter.
type fetchFunc[T any] = func(*client.Connection, context.Context, string) ([]T, error)

// inVhost limits a list of all virtual hosts to the one in the flag --vhost, if that is given.
func inVhost[T any](l *listFlags, command *kong.Context, fetch fetchFunc[T], vhostOf func(T) string) fetchFunc[T] {
	if !hasVhostFlag(command) || l.Vhost == "" {
		return fetch
	}
	return func(conn *client.Connection, ctx context.Context, filter string) ([]T, error) {
		rows, err := fetch(conn, ctx, filter)
		rows = slices.DeleteFunc(rows, func(r T) bool { return vhostOf(r) != l.Vhost })
		if err == nil && len(rows) == 0 && findVhost(ctx, conn, l.Vhost) == absent {
			err = fmt.Errorf("there is no virtual host %s", l.Vhost)
		}
		return rows, err
	}
}

type listQueues struct{ listFlags }

// queueRow is a queue with its type: classic, quorum or stream.
type queueRow struct {
	native.QueueRow
	Type  string `json:"type"`
	State string `json:"state"` // running or paused
	// ClientOffline is set for a queue of MQTT clients, none of which is connected.
	ClientOffline bool `json:"client_offline,omitempty"`
}

func fetchQueues(conn *client.Connection, ctx context.Context, filter string) (list []queueRow, err error) {
	got, err := conn.Queues(ctx, filter)
	for _, r := range got {
		arguments, _ := native.DecodeTable(r.Arguments) // the column ARGUMENTS reports an error
		kind, _ := arguments[queueTypeArgument].(string)
		state := "running"
		if r.Paused {
			state = "paused"
		}
		list = append(list, queueRow{r, cmp.Or(kind, "classic"), state, r.Consumers == 0 && strings.HasPrefix(r.Name, topic.QueuePrefix)})
	}
	return list, err
}

// Run lists queues.
func (l *listQueues) Run(ctx context.Context, std Streams) error {
	return printRows(ctx, &l.listFlags, std.Out, fetchQueues,
		[]string{"NAME", "READY", "UNACKED", "BYTES", "CONSUMERS", "OLDEST", "EMPTY-IN", "FLAGS", "ARGUMENTS"}, func(r queueRow) []any {
			return []any{r.Name, r.Ready, r.Unacknowledged, r.MessageBytes, r.Consumers,
				roughSeconds(r.OldestReadyAgeSeconds), forecastText(r.EmptyInSeconds, r.FallingBehind),
				joinFlags("durable", r.Durable, "exclusive", r.Exclusive, "auto-delete", r.AutoDelete, "stream", r.Type == "stream",
					"client-offline", r.ClientOffline, "paused", r.Paused, fmt.Sprint("scheduled=", r.Scheduled), r.Scheduled > 0),
				argumentText(r.Arguments)}
		})
}

// roughSeconds formats a duration with at most two units, or returns "-" for 0.
func roughSeconds(n uint64) string {
	switch {
	case n == 0:
		return "-"
	case n < 60:
		return fmt.Sprintf("%ds", n)
	case n < 3600:
		return fmt.Sprintf("%dm%02ds", n/60, n%60)
	}
	return fmt.Sprintf("%dh%02dm", n/3600, n%3600/60)
}

func forecastText(emptyInSeconds uint64, fallingBehind bool) string {
	if fallingBehind {
		return "falling behind"
	}
	return roughSeconds(emptyInSeconds)
}

type listExchanges struct{ listFlags }

// Run lists exchanges.
func (l *listExchanges) Run(ctx context.Context, std Streams) error {
	return printRows(ctx, &l.listFlags, std.Out, (*client.Connection).Exchanges,
		[]string{"NAME", "TYPE", "FLAGS", "ARGUMENTS"}, func(r native.ExchangeRow) []any {
			return []any{exchangeLabel(r.Name), r.Kind,
				joinFlags("durable", r.Durable, "auto-delete", r.AutoDelete, "internal", r.Internal), argumentText(r.Arguments)}
		})
}

type listBindings struct{ listFlags }

// Run lists bindings.
func (l *listBindings) Run(ctx context.Context, std Streams) error {
	return printRows(ctx, &l.listFlags, std.Out, (*client.Connection).Bindings,
		[]string{"EXCHANGE", "KEY", "TO", "DESTINATION", "ARGUMENTS"}, func(r native.BindingRow) []any {
			to := "queue"
			if r.DestinationKind == native.ToExchange {
				to = "exchange"
			}
			return []any{exchangeLabel(r.Source), r.BindingKey, to, r.Destination, argumentText(r.Arguments)}
		})
}

type listVhosts struct{ listFlags }

// Run lists virtual hosts.
func (l *listVhosts) Run(ctx context.Context, std Streams) error {
	return l.administer(ctx, rowPrinter(&l.listFlags, std.Out, (*client.Connection).Vhosts,
		[]string{"NAME", "QUEUES", "MESSAGES"}, func(r native.VhostRow) []any { return []any{r.Name, r.Queues, r.Messages} }))
}

type listConsumers struct{ listFlags }

// Run lists consumers.
func (l *listConsumers) Run(ctx context.Context, std Streams) error {
	return printRows(ctx, &l.listFlags, std.Out, (*client.Connection).Consumers,
		[]string{"QUEUE", "TAG", "CONNECTION", "CHANNEL", "PREFETCH", "UNACKED", "FLAGS"}, func(r native.ConsumerRow) []any {
			return []any{r.Queue, r.ConsumerTag, r.Connection, r.Channel, r.Prefetch, r.Unacknowledged,
				joinFlags("auto-ack", r.AutoAck, "exclusive", r.Exclusive)}
		})
}

type listConnections struct{ listFlags }

// Run lists client connections.
func (l *listConnections) Run(ctx context.Context, command *kong.Context, std Streams) error {
	fetch := inVhost(&l.listFlags, command, (*client.Connection).Connections, func(r native.ConnectionRow) string { return r.Vhost })
	advice := map[string]string{} // by the reason for a wait
	err := l.administer(ctx, rowPrinter(&l.listFlags, std.Out, fetch,
		[]string{"ID", "CLIENT", "PEER", "VHOST", "USER", "PROTOCOL", "CHANNELS", "SINCE", "STATE"}, func(r native.ConnectionRow) []any {
			if r.Wait != "" {
				r.State, advice[r.Wait] = r.State+" ("+r.Wait+")", r.Advice
			}
			return []any{r.ID, r.ClientName, r.Peer, r.Vhost, r.User, r.Protocol, r.Channels,
				time.UnixMilli(int64(r.ConnectedAt)).UTC().Format(time.RFC3339), r.State}
		}))
	for _, wait := range slices.Sorted(maps.Keys(advice)) {
		warn(std.Err, "publishes wait because "+wait+". "+advice[wait])
	}
	return err
}

// httpList is listFlags for the lists that only the management API has.
type httpList struct {
	parameterQuery
	Filter string `arg:"" optional:"" help:"List only items whose name contains this text."`
}

// matching returns the rows that pass the filter as a JSON array or, with --json, prints them.
func (l *httpList) matching(ctx context.Context, std Streams, path string) ([]byte, error) {
	var rows []json.RawMessage
	if err := l.call(ctx, std, http.MethodGet, path, "", nil, &rows); err != nil {
		return nil, err
	}
	rows = slices.DeleteFunc(rows, func(row json.RawMessage) bool {
		var r struct{ Name string }
		return json.Unmarshal(row, &r) == nil && !strings.Contains(r.Name, l.Filter)
	})
	if l.JSON {
		return nil, printJSON(std.Out, rows)
	}
	return json.Marshal(rows)
}

type listChannels struct{ httpList }

// Run lists channels.
func (l *listChannels) Run(ctx context.Context, command *kong.Context, std Streams) error {
	var rows []struct {
		Name, Vhost, User, State string
		Confirm, Transactional   bool

		Consumers   int `json:"consumer_count"`
		Prefetch    int `json:"prefetch_count"`
		Unacked     int `json:"messages_unacknowledged"`
		Unconfirmed int `json:"messages_unconfirmed"`
	}
	path := adminapi.Path("channels")
	if hasVhostFlag(command) && l.Vhost != "" {
		path = adminapi.Path("vhosts", l.Vhost, "channels")
	}
	l.tag = "management"
	list, err := l.matching(ctx, std, path)
	if err != nil || l.JSON {
		return err
	}
	if err := json.Unmarshal(list, &rows); err != nil {
		return err
	}
	t := newTable(std.Out, "NAME", "VHOST", "USER", "STATE", "CONSUMERS", "PREFETCH", "UNACKED", "UNCONFIRMED", "FLAGS")
	for _, r := range rows {
		t.row(r.Name, r.Vhost, r.User, r.State, r.Consumers, r.Prefetch, r.Unacked, r.Unconfirmed,
			joinFlags("confirm", r.Confirm, "transactional", r.Transactional))
	}
	return t.flush()
}

// exchangeLabel returns an exchange's name, or a label for the unnamed default exchange.
func exchangeLabel(exchange string) string {
	if exchange == "" {
		return "(default)"
	}
	return exchange
}

// joinFlags takes alternating names and bools, and joins the names whose bool is true.
func joinFlags(pairs ...any) string {
	var on []string
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1].(bool) {
			on = append(on, pairs[i].(string))
		}
	}
	return strings.Join(on, ",")
}

// argumentText formats an encoded field table as JSON with sorted keys.
func argumentText(encoded []byte) string {
	t, err := native.DecodeTable(encoded)
	if err != nil {
		return "(unreadable)"
	}
	if len(t) == 0 {
		return ""
	}
	b, err := json.Marshal(t)
	if err != nil {
		return "(unreadable)"
	}
	return string(b)
}

func printJSON(out io.Writer, v any) error {
	encoded, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	_, err = out.Write(append(printable.JSON(encoded), '\n'))
	return err
}

// table prints aligned columns. It escapes control characters in cells, so that a name cannot break
// the layout.
type table struct {
	out  io.Writer
	text bytes.Buffer
	w    *tabwriter.Writer // writes to text
}

func newTable(out io.Writer, head ...string) *table {
	t := &table{out: out}
	t.w = tabwriter.NewWriter(&t.text, 0, 0, 2, ' ', 0)
	cells := make([]any, len(head))
	for i, h := range head {
		cells[i] = h
	}
	t.row(cells...)
	return t
}

func (t *table) row(cells ...any) {
	for i, c := range cells {
		text := fmt.Sprint(c)
		if printable.Text(text, "") != text {
			text = fmt.Sprintf("%q", text)
		}
		if i > 0 {
			fmt.Fprint(t.w, "\t")
		}
		fmt.Fprint(t.w, text)
	}
	fmt.Fprintln(t.w)
}

// flush writes the table without trailing spaces.
func (t *table) flush() error {
	if err := t.w.Flush(); err != nil {
		return err
	}
	for line := range bytes.Lines(t.text.Bytes()) {
		if _, err := t.out.Write(append(bytes.TrimRight(line, " \n"), '\n')); err != nil {
			return err
		}
	}
	return nil
}
