package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"

	"github.com/warrenmq/warren/cmd/internal/host/units"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/backupfile"
)

type verifyBackup struct {
	File string `arg:"" help:"Backup file, s3://BUCKET/FILE, or - for standard input."`
	JSON bool   `name:"json" help:"Print what the backup holds as JSON."`
	sourceFlags
}

// Run checks the backup and prints what it holds.
func (c *verifyBackup) Run(ctx context.Context, std Streams) error {
	c.retryReads(std.Err)
	in, err := c.openBackup(ctx, c.File, std.In)
	if errors.Is(err, errNotAFile) {
		return fmt.Errorf("%w; check an archive with warren archive verify", err)
	} else if err != nil {
		return err
	}
	defer in.close()
	messages := io.Discard // so that a scheduled check prints nothing but its result
	if isInteractive(std.Err) {
		messages = std.Err
	}
	held, err := in.check(ctx, messages)
	switch {
	case err != nil:
		return err
	case c.JSON:
		return printJSON(std.Out, held)
	}
	t := newTable(std.Out, "created", held.Created.Format(time.RFC3339))
	t.row("release", held.Release)
	t.row("cluster", held.Cluster)
	t.row("node", held.Node)
	t.row("index", held.Index)
	t.row("feature level", held.FeatureLevel)
	t.row("size", units.FormatSize(held.Bytes))
	t.row("virtual hosts", held.Vhosts)
	t.row("users", held.Users)
	t.row("policies", held.Policies)
	t.row("parameters", held.Parameters)
	t.row("exchanges", held.Exchanges)
	t.row("bindings", held.Bindings)
	t.row("queues", held.Queues)
	t.row("messages", fmt.Sprintf("%d (%s)", held.Messages, units.FormatSize(held.MessageBytes)))
	if held.Trashed > 0 {
		t.row("trashed messages", held.Trashed)
	}
	if held.MQTTSessions+held.Retained > 0 {
		t.row("MQTT sessions", held.MQTTSessions)
		t.row("retained messages", held.Retained)
	}
	if err := t.flush(); err != nil {
		return err
	}
	return printLine(std.Out, "%s is a valid backup", in.name)
}

// backupContents describes a verified backup, as printed by --json.
type backupContents struct {
	Created      time.Time `json:"created"`
	Release      string    `json:"release"`
	Cluster      string    `json:"cluster"`
	Node         string    `json:"node"`
	Index        uint64    `json:"index"`
	StateHash    string    `json:"state_hash"`
	FeatureLevel uint16    `json:"feature_level"`
	Bytes        uint64    `json:"bytes"`
	Vhosts       int       `json:"vhosts"`
	Users        int       `json:"users"`
	Policies     int       `json:"policies"`
	Parameters   int       `json:"parameters"`
	Exchanges    int       `json:"exchanges"`
	Bindings     int       `json:"bindings"`
	Queues       int       `json:"queues"`
	Messages     uint64    `json:"messages"`
	Trashed      uint64    `json:"trashed_messages,omitempty"`
	MessageBytes uint64    `json:"message_bytes"`
	MQTTSessions int       `json:"mqtt_sessions"`
	Retained     int       `json:"retained_messages"`
}

func (c *backupContents) String() string {
	return fmt.Sprintf("%s, index %d, queues %d, messages %d", units.FormatSize(c.Bytes), c.Index, c.Queues, c.Messages)
}

// checkBackup reads a backup to its end, and verifies both the file and the state in it.
func checkBackup(in io.Reader, shown *progress) (*backupContents, error) {
	defer shown.Close()
	file, err := backupfile.NewReader(in)
	if err != nil {
		return nil, err
	}
	h := file.Header
	s, err := fsm.VerifyExport(shown.track(file, h.ExportBytes))
	if errors.Is(err, fsm.ErrNewerExport) {
		err = fmt.Errorf("%w: release %s wrote it at feature level %d", backupfile.ErrNewer, h.Release, h.FeatureLevel)
	}
	if err := cmp.Or(file.Err(), err); err != nil {
		return nil, err
	}
	return &backupContents{Created: h.Created, Release: h.Release, Cluster: h.Cluster, Node: h.Node, Index: s.Index,
		StateHash: fmt.Sprintf("%016x", s.Hash), FeatureLevel: s.FeatureLevel, Bytes: file.Offset(), Vhosts: s.Vhosts,
		Users: s.Users, Policies: s.Policies, Parameters: s.Parameters, Exchanges: s.Exchanges, Bindings: s.Bindings,
		Queues: s.Queues, Messages: s.Messages, MessageBytes: s.MessageBytes, Trashed: s.TrashedMessages,
		MQTTSessions: s.MQTTSessions, Retained: s.RetainedMessages}, nil
}

// isInteractive is stricter than isTerminal, which includes character devices such as tape drives.
func isInteractive(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && isTerminal(f) && term.IsTerminal(int(f.Fd()))
}

// interruptible returns a reader whose reads end with ctx, even if from blocks. A blocked read of
// standard input cannot be cancelled, so the goroutine ends only when that read does.
func interruptible(ctx context.Context, from io.Reader) io.ReadCloser {
	r, w := io.Pipe()
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	go func() {
		defer stop()
		_, err := io.CopyBuffer(w, struct{ io.Reader }{from}, make([]byte, 256<<10))
		w.CloseWithError(err)
	}()
	return r
}
