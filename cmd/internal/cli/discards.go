package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// discardMeanings describes the reasons of docs/operate/discards.md that a queue can outlive.
var discardMeanings = map[string]string{
	"purged":                 "the queue was purged; the trash may have them",
	"delivery_limit":         "they exceeded the delivery limit; the trash may have them",
	"rejected":               "consumers rejected them, and the queue has no dead-letter exchange",
	"expired":                "their TTL ended, and the queue has no dead-letter exchange",
	"maxlen":                 "the queue was full, and has no dead-letter exchange",
	"retention":              "the stream's retention removed them",
	"duplicate":              "an earlier message had the same deduplication header",
	"dead_letter_unroutable": "no queue accepted them as dead letters; the trash may have them",
	"over_limit":             "a shorter retention or a lower length limit evicted them; the trash may have them",
	"shovel_unroutable":      "a shovel dropped them, because no queue accepted them; the trash may have them",
	"undeliverable":          "its MQTT client could not receive them; the trash may have them",
	"selected":               "an operator deleted them; the trash may have them",
	"erased":                 "an operator deleted them",
	"corrupt":                "an operator deleted them because they were corrupt",
	"replaced":               "a job with the same x-delay-id replaced them",
	"cancelled":              "a message with x-delay-cancel cancelled them",
	"transient":              "they were transient, and the whole cluster restarted; the trash may have them",
}

// discardCounts is the field "discarded" of a queue in the management API.
type discardCounts []struct {
	Reason      string
	Messages    uint64
	First, Last time.Time
}

// print prints nothing for a queue that has discarded nothing.
func (counts discardCounts) print(out io.Writer) error {
	if len(counts) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	t := newTable(out, "DISCARDED", "MESSAGES", "FIRST", "LAST", "MEANING")
	for _, d := range counts {
		t.row(d.Reason, d.Messages, ago(d.First), ago(d.Last), discardMeanings[d.Reason])
	}
	return t.flush()
}

type listDiscards struct {
	adminTarget
	JSON bool `name:"json" help:"Print JSON instead of a table, with the counts of the whole cluster."`
}

// Run lists the queues that discard the most.
func (l *listDiscards) Run(ctx context.Context, command *kong.Context, std Streams) error {
	l.tag = "management"
	api, err := l.admin(ctx)
	if err != nil {
		return err
	}
	var encoded json.RawMessage
	all := adminapi.Path("discards")
	path := all
	if hasVhostFlag(command) {
		path = adminapi.Path("discards", l.Vhost)
	}
	switch err := api.Get(ctx, path, &encoded); {
	case adminapi.Status(err) == http.StatusNotFound && api.Get(ctx, all, nil) == nil:
		return fmt.Errorf("there is no virtual host %s", l.Vhost)
	case adminapi.Status(err) == http.StatusNotFound:
		return errors.New("the leader's release does not count discards; upgrade the cluster")
	case err != nil:
		return err
	case l.JSON:
		return printJSON(std.Out, encoded)
	}
	var got struct {
		Queues []struct {
			Vhost, Name string
			Discarded   discardCounts
		}
		Count int `json:"queue_count"`
	}
	if err := json.Unmarshal(encoded, &got); err != nil {
		return err
	}
	t := newTable(std.Out, "VHOST", "QUEUE", "DISCARDED", "MESSAGES", "FIRST", "LAST", "MEANING")
	for _, q := range got.Queues {
		for _, d := range q.Discarded {
			t.row(q.Vhost, q.Name, d.Reason, d.Messages, ago(d.First), ago(d.Last), discardMeanings[d.Reason])
		}
	}
	if omitted := got.Count - len(got.Queues); omitted > 0 {
		defer warn(std.Err, fmt.Sprintf("%d more queues have discarded messages; see warren explain QUEUE", omitted))
	}
	return t.flush()
}
