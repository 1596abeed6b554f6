package management

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/backupfile"
)

const (
	transferTimeout = 24 * time.Hour // for a whole backup or restore
	// transferStallTimeout is how long a client may fail to read a backup or to send one.
	transferStallTimeout = time.Minute
	// uploadLinger is how long a client that is still sending has to notice a refusal.
	uploadLinger = 3 * time.Second
)

var (
	// takeBackup leaves the administrator tag to the broker, which checks it on a current state.
	takeBackup    = requirement{role: auth.Management, text: "tag administrator", leaderless: true, timeout: transferTimeout}
	restoreBackup = administrator.allowing(math.MaxInt64, transferTimeout)
)

func backupRoutes() []route {
	return []route{
		{get, "backup", takeBackup, (*call).backup},
		{get, "log", takeBackup, (*call).streamLog},
		{get, "restore", administrator, (*call).checkRestore},
		{post, "restore", restoreBackup, (*call).restore},
		{del, "link-hold", administrator, options{}.guard((*call).releaseLinks)},
		{post, "restore/{vhost}/{queue}", restoreBackup, (*call).restoreQueue},
	}
}

// backup streams a backup of this node's state.
func (c *call) backup() error {
	return c.download(fileResponse("warren.backup"), options{}, func(ctx context.Context, w io.Writer) error {
		return c.Broker.Backup(ctx, c.identity, c.client(), w)
	})
}

// streamLog streams this node's log until the client disconnects.
func (c *call) streamLog() error {
	return c.download(fileResponse("warren.log"), options{texts: []string{"from"}}, func(ctx context.Context, w io.Writer) error {
		from, err := strconv.ParseUint(c.r.URL.Query().Get("from"), 10, 64)
		if err != nil {
			return badRequest("from must be the index of a log entry, or 0 for the next one")
		}
		err = c.Broker.StreamLog(auth.NewContext(ctx, c.identity), c.client(), from, w)
		if errors.Is(err, cluster.ErrNotInLog) {
			return &httpError{http.StatusGone, errorBody{"gone", fmt.Sprintf("entry %d is not in this node's log", from)}}
		}
		return err
	})
}

func fileResponse(name string) *downloadResponse {
	return &downloadResponse{contentType: "application/octet-stream", name: name, stall: transferStallTimeout}
}

// checkRestore responds with status 204 if the cluster would accept a restore.
func (c *call) checkRestore() error {
	if _, err := c.permitRestore(); err != nil {
		return err
	}
	c.w.Header().Set("Warren-Hold-Links", "true") // the commands of 0.6.0 require it
	return c.done(http.StatusNoContent)
}

// restoreOptions includes hold-links, which has no effect: every restore holds them.
var restoreOptions = options{flags: []string{"hold-links", "replace", "continue-clock"}}

// permitRestore returns the options of the restore, or fails if the cluster would refuse it.
func (c *call) permitRestore() (broker.RestoreOptions, error) {
	query := c.r.URL.Query()
	o := broker.RestoreOptions{Replace: queryFlag(query, "replace"), ContinueClock: queryFlag(query, "continue-clock")}
	if err := c.Broker.CheckRestoreWith(c.inspection, c.client(), o); err != nil {
		return o, restoreError(err)
	}
	return o, nil
}

func (c *call) releaseLinks() error {
	if err := c.Broker.ReleaseLinks(c.ctx, c.inspection, c.client()); err != nil {
		return err
	}
	return c.done(http.StatusNoContent)
}

// restored is the body of the response to a restore.
type restored struct {
	Index          uint64       `json:"index"`
	Queues         int          `json:"queues"`
	Messages       uint64       `json:"messages"`
	HeldLinks      int          `json:"held_links"`      // shovels and federation upstreams
	Links          []heldLink   `json:"links,omitempty"` // at most maxListed of them
	Expired        int          `json:"expired"`
	Hold           *restoreHold `json:"hold,omitempty"`
	Exclusive      uint64       `json:"exclusive_messages,omitempty"` // dropped with their queues, and not in Messages
	Trashed        uint64       `json:"trashed_messages,omitempty"`   // in the backup's trash, and not in Messages
	DiscardedTrash uint64       `json:"discarded_trash,omitempty"`    // messages that were in the cluster's own trash
}

// restoreHold describes what the end of the hold removes.
type restoreHold struct {
	Until    time.Time `json:"until,omitzero"`
	Objects  int       `json:"objects"`
	Messages uint64    `json:"messages"`
	Removals []removal `json:"removals"` // at most maxListed
}

const maxListed = 100

type heldLink struct {
	Component string `json:"component"`
	Vhost     string `json:"vhost"`
	Name      string `json:"name"`
}

type removal struct {
	Kind     string `json:"kind"`
	Vhost    string `json:"vhost"`
	Name     string `json:"name"`
	Messages uint64 `json:"messages"`
}

func describeRestore(r broker.Restored) restored {
	s := &r.Summary
	response := restored{Index: s.Index, Queues: s.Queues - s.ExclusiveQueues, Messages: s.Messages - s.ExclusiveMessages,
		Exclusive: s.ExclusiveMessages, Expired: r.Expired, Trashed: s.TrashedMessages, DiscardedTrash: r.DiscardedTrash}
	response.HeldLinks = len(r.Links)
	for _, p := range r.Links[:min(len(r.Links), maxListed)] {
		response.Links = append(response.Links, heldLink{p.Component, p.Vhost.Name, p.Name})
	}
	hold := restoreHold{Objects: len(r.Removals), Removals: []removal{}}
	if r.RemovalTime != 0 {
		hold.Until = time.UnixMilli(r.RemovalTime).UTC()
	}
	for n, x := range r.Removals {
		hold.Messages += x.Messages
		if n < maxListed {
			hold.Removals = append(hold.Removals, removal(x))
		}
	}
	if r.Held {
		response.Hold = &hold
	}
	return response
}

// restore loads the backup file in the request body.
func (c *call) restore() error { return c.receive(c.load) }

// receive passes a request body of any length to load.
func (c *call) receive(load func(io.Reader) error) error {
	c.w.Header().Set("Connection", "close") // a refusal then does not wait for the rest of the body
	upload := &uploadReader{body: c.r.Body, connection: http.NewResponseController(c.w)}
	if err := load(upload); err != nil {
		c.writeError(c.w, err) // the broker has audited a refusal
		upload.linger()
	}
	return nil
}

func (c *call) load(upload io.Reader) error {
	if err := restoreOptions.checkQuery(c.r.URL.RawQuery); err != nil {
		return err
	}
	o, err := c.permitRestore()
	if err != nil {
		return err
	}
	fairshare.Connection(c.ctx).Protect()
	file, err := backupfile.NewReader(upload)
	if err != nil {
		return badRequest("%v", err)
	}
	result, err := c.Broker.RestoreWith(c.ctx, c.inspection, c.client(), file, o)
	switch {
	case err == nil:
		return c.ok(describeRestore(result))
	case file.Err() != nil:
		return badRequest("%v", file.Err())
	}
	return restoreError(err)
}

// restoreError gives status 409 to a restore that the cluster's state does not allow.
func restoreError(err error) error {
	if e := broker.AsError(err); e.Code == fsm.PreconditionFailed {
		return &httpError{http.StatusConflict, errorBody{"conflict", fromBroker(e).Reason}}
	}
	return err
}

// uploadReader reads a request body that may take any time as long as it keeps arriving.
type uploadReader struct {
	body       io.Reader
	connection *http.ResponseController
	err        error
}

func (u *uploadReader) Read(b []byte) (n int, _ error) {
	if u.err == nil { // after the body, an expired deadline would cancel the request
		_ = u.connection.SetReadDeadline(time.Now().Add(transferStallTimeout)) // if it fails, so does Read
		if n, u.err = u.body.Read(b); errors.Is(u.err, os.ErrDeadlineExceeded) {
			u.err = fmt.Errorf("no data arrived for %v", transferStallTimeout)
		}
	}
	return n, u.err
}

// linger sends the response, and discards the body until the client stops sending it. Closing the
// connection at once would reset it, and the client would see that instead of the response.
func (u *uploadReader) linger() {
	if u.err == nil && u.connection.Flush() == nil {
		_ = u.connection.SetReadDeadline(time.Now().Add(uploadLinger))
		_, _ = io.Copy(io.Discard, u.body)
	}
}
