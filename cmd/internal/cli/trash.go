package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/units"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

type trashCommand struct {
	List    listTrash    `cmd:"" help:"List the removed messages that can be restored."`
	Peek    peekTrash    `cmd:"" help:"Show the messages of an entry in the trash."`
	Restore restoreTrash `cmd:"" help:"Move the messages of an entry in the trash to the end of their queue, or of another one."`
	Delete  deleteTrash  `cmd:"" help:"Delete an entry in the trash for good."`
}

// trashEntry is an entry in the management API.
type trashEntry struct {
	ID                 uint64
	Source             string // queue, exchange or session; "" from an older leader
	Queue, Reason      string // Queue is the name of the source
	Arguments          json.RawMessage
	Messages, Restored uint64
	Bytes              uint64 `json:"message_bytes"`
	Started, Ends      time.Time

	encoded json.RawMessage
}

// source returns the kind of object that the messages have left.
func (e *trashEntry) source() string { return cmp.Or(e.Source, "queue") }

// origin names the object that the messages have left.
func (e *trashEntry) origin() string {
	if e.source() == "exchange" {
		return "exchange " + exchangeLabel(e.Queue)
	}
	return e.source() + " " + e.Queue
}

// trashTarget selects entries in the trash of a vhost.
type trashTarget struct {
	adminTarget
	Queue string `arg:"" optional:"" help:"Name of the queue, exchange or MQTT session that the messages have left."`

	api *adminapi.Client
}

func (t *trashTarget) path(e *trashEntry, rest ...string) string {
	return adminapi.Path(append([]string{"trash", t.Vhost, fmt.Sprint(e.ID)}, rest...)...)
}

// entries returns the entries of the queue, or of the vhost if no queue is named, newest first.
func (t *trashTarget) entries(ctx context.Context) (list []*trashEntry, err error) {
	if t.api, err = t.admin(ctx); err != nil {
		return nil, err
	}
	return readTrash(ctx, t.api, t.Vhost, t.Queue)
}

func readTrash(ctx context.Context, api *adminapi.Client, vhost, queue string) (list []*trashEntry, err error) {
	var all []json.RawMessage
	if err = api.Get(ctx, adminapi.Path("trash", vhost), &all); adminapi.Status(err) == http.StatusNotFound {
		if api.Get(ctx, adminapi.Path("vhosts", vhost), nil) == nil {
			return nil, errors.New("the leader's release has no trash; upgrade the cluster")
		}
		return nil, fmt.Errorf("there is no virtual host %s", vhost)
	}
	for _, encoded := range all {
		e := &trashEntry{encoded: encoded}
		if err = cmp.Or(err, json.Unmarshal(encoded, e)); queue == "" || e.Queue == queue {
			list = append(list, e)
		}
	}
	return list, err
}

// choose returns the entry with an ID, or the queue's only entry, or with all each of them, oldest first.
// remedy names the flags that resolve an ambiguous name.
func (t *trashTarget) choose(ctx context.Context, std Streams, id *uint64, all bool, remedy string) ([]*trashEntry, error) {
	if t.Queue == "" && id == nil && !all {
		return nil, usageErrorf("expected the name of a queue, or --id; see warren trash list")
	}
	list, err := t.entries(ctx)
	if err != nil {
		return nil, err
	}
	what := "entry"
	if id != nil {
		list, what = slices.DeleteFunc(list, func(e *trashEntry) bool { return e.ID != *id }), fmt.Sprint("entry ", *id)
	}
	if t.Queue != "" {
		what += " for " + t.Queue
	}
	switch {
	case len(list) == 0:
		return nil, fmt.Errorf("the trash of virtual host %s has no %s; see warren trash list", t.Vhost, what)
	case len(list) > 1 && !all:
		return nil, cmp.Or(printTrash(std.Err, list), usageErrorf("%s has %d entries: choose with %s", t.Queue, len(list), remedy))
	}
	slices.Reverse(list)
	return list, nil
}

func printTrash(out io.Writer, list []*trashEntry) error {
	t := newTable(out, "ID", "SOURCE", "NAME", "REASON", "MESSAGES", "BYTES", "REMOVED", "ENDS-IN")
	for _, e := range list {
		t.row(e.ID, e.source(), e.Queue, e.Reason, e.Messages, units.FormatSize(e.Bytes), ago(e.Started), roughDuration(time.Until(e.Ends)))
	}
	return t.flush()
}

func roughDuration(d time.Duration) string {
	return roughSeconds(uint64(max(d.Round(time.Second).Seconds(), 1)))
}

func ago(t time.Time) string { return roughDuration(time.Since(t)) + " ago" }

type listTrash struct {
	trashTarget
	JSON bool `name:"json" help:"Print JSON instead of a table."`
}

// Run lists the entries.
func (l *listTrash) Run(ctx context.Context, std Streams) error {
	list, err := l.entries(ctx)
	if err != nil {
		return err
	}
	if l.JSON {
		all := []json.RawMessage{}
		for _, e := range list {
			all = append(all, e.encoded)
		}
		return printJSON(std.Out, all)
	}
	var vhost vhostSettings
	if len(list) == 0 && l.api.Get(ctx, adminapi.Path("vhosts", l.Vhost), &vhost) == nil {
		if vhost.Trash == nil {
			warn(std.Err, "the trash keeps nothing below feature level 28; upgrade every node and unset --max-feature-level")
		} else if *vhost.Trash == 0 {
			warn(std.Err, "the trash of virtual host "+l.Vhost+" is off; turn it on with warren set vhost --trash")
		}
	}
	return printTrash(std.Out, list)
}

type peekTrash struct {
	trashTarget
	filter
	ID       *uint64 `name:"id" placeholder:"ID" help:"ID of the entry, which is required if the queue has several."`
	Offset   uint64  `placeholder:"N" help:"Number of messages to skip."`
	Limit    uint64  `default:"20" help:"Maximum number of messages to show; 0 shows all."`
	Truncate uint32  `type:"size" default:"65536" help:"Maximum bytes of each body to show with --json."`
	JSON     bool    `name:"json" help:"Print each message and its metadata as one line of JSON."`
}

// Run prints the messages of an entry.
func (p *peekTrash) Run(ctx context.Context, std Streams) error {
	list, err := p.choose(ctx, std, p.ID, false, "--id")
	if err != nil {
		return err
	}
	pages := messagePages{p.api, p.path(list[0], "messages"), &p.filter, p.Offset, p.Limit}
	if p.JSON {
		return pages.printJSON(ctx, std.Out, p.Truncate)
	}
	t := newTable(std.Out, "EXCHANGE", "KEY", "RETURNED", "DUE", "BYTES", "BODY")
	err = pages.eachRow(ctx, func(r *messageRow, body []byte) {
		due := ""
		if !r.Due.IsZero() {
			due = r.Due.Format(time.RFC3339)
		}
		t.row(exchangeLabel(r.Exchange), r.RoutingKey, r.Deliveries, due, r.Bytes, preview(body))
	})
	if err != nil {
		return err
	}
	return t.flush()
}

type deleteTrash struct {
	trashTarget
	ID  *uint64 `name:"id" xor:"entries" placeholder:"ID" help:"ID of the entry. It or --all is required if the queue has several."`
	All bool    `xor:"entries" help:"Delete all entries of the queue or, without a queue, of the virtual host."`
	Yes bool    `help:"Do not ask before deleting the entries."`
}

// Run deletes entries.
func (d *deleteTrash) Run(ctx context.Context, std Streams) error {
	list, err := d.choose(ctx, std, d.ID, d.All, "--id or --all")
	if err != nil {
		return err
	}
	if !d.Yes {
		if err := confirmDeletion(ctx, std, list); err != nil {
			return err
		}
	}
	for _, e := range list {
		var got struct{ Deleted uint64 }
		err := d.api.Do(ctx, http.MethodDelete, d.path(e), nil, &got) // IDs are not reused, so it may be repeated
		if adminapi.Status(err) == http.StatusNotFound {
			err = printLine(std.Out, "entry %d of %s is no longer in the trash", e.ID, e.origin())
		} else if err == nil {
			err = printLine(std.Out, "deleted entry %d with %d messages of %s", e.ID, got.Deleted, e.origin())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// confirmDeletion lists entries, and asks whether to delete them. It fails without a terminal.
func confirmDeletion(ctx context.Context, std Streams, list []*trashEntry) error {
	if err := printTrash(std.Err, list); err != nil {
		return err
	}
	var messages uint64
	for _, e := range list {
		messages += e.Messages
	}
	return confirmTask(ctx, std, fmt.Sprintf("delete %d messages for good", messages))
}
