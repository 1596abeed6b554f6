package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// reasonMeanings describes the reasons of docs/reference/statistics.md.
var reasonMeanings = map[string]string{
	"paused":                  "the queue is paused until warren resume",
	"rate_limit":              "delivery-rate spaces the deliveries",
	"unacked_limit":           "the queue has reached max-unacked",
	"key_rate_limit":          "delivery-rate-per-key spaces the deliveries of their keys",
	"key_unacked_limit":       "their keys have reached max-unacked-per-key",
	"key_index_full":          "the index of keys is full; raise --memory or use fewer keys",
	"no_consumer":             "the queue has no consumer",
	"client_offline":          "the MQTT client is offline",
	"prefetch_full":           "consumers have reached their prefetch count",
	"channel_prefetch_full":   "the consumers' channels have reached their prefetch count",
	"no_link_credit":          "consumers have no link credit",
	"consumer_not_reading":    "consumers are not reading their connections",
	"output_budget":           "a large message waits for memory that other deliveries use",
	"group_held":              "message groups wait for the consumers of their earlier messages",
	"single_active_consumer":  "only one consumer may be active",
	"unacknowledged":          "acknowledgements have stopped",
	"requeue_loop":            "messages are redelivered repeatedly, and none leaves",
	"dead_letter_target_full": "the target of the dead letters is full",
	"dead_letter_unroutable":  "the dead letters reach no queue",
	"retry_pending":           "requeued messages wait for their retry delay",
	"ttl_pending":             "messages wait to expire and be dead-lettered",
	"ttl_overdue":             "expired messages have not been dead-lettered yet",
	"cursor_behind":           "a cursor is at least 30 s behind",
	"cursor_overtaken":        "retention has removed messages ahead of a cursor",
	"unreadable":              "the leader cannot read the queue from its disk",
}

type explainCommand struct {
	queueTarget
	JSON bool `name:"json" help:"Print JSON instead of text."`
}

// queueExplanation holds the fields of explainedColumns.
type queueExplanation struct {
	queuePolicies
	State      string
	Ready      uint64 `json:"messages_ready"`
	Unacked    uint64 `json:"messages_unacknowledged"`
	Scheduled  uint64 `json:"messages_scheduled"`
	Consumers  int
	Age        uint64                     `json:"oldest_ready_age_seconds"`
	Definition map[string]json.RawMessage `json:"effective_policy_definition"`
	Discarded  discardCounts
	Drain      struct {
		State   string
		Reasons []struct {
			Reason, Detail string
			Stuck          bool
			Messages       uint64
		}
		Keys          *fairKeys
		EmptyIn       uint64 `json:"empty_in_seconds"`
		FallingBehind bool   `json:"falling_behind"`
	}
}

const explainedColumns = "state,messages_ready,messages_unacknowledged,consumers,oldest_ready_age_seconds," +
	"messages_scheduled,effective_policy_definition,drain,discarded," + policyColumns

// longWait is the age from which a message's wait is worth mentioning.
const longWait = time.Minute

type fairKeys struct {
	Count, Unscanned uint64
	Ignored          bool
	Largest          []struct {
		Key     *string // nil for the messages without the header
		Ready   uint64  `json:"messages_ready"`
		Unacked uint64  `json:"messages_unacknowledged"`
	}
}

// Run prints why the queue's messages wait or are discarded.
func (e *explainCommand) Run(ctx context.Context, std Streams) error {
	api, path, err := e.connectToQueue(ctx, e.Queue)
	if err != nil {
		return err
	}
	var encoded json.RawMessage
	switch err := api.Get(ctx, path+"?columns="+explainedColumns, &encoded); {
	case adminapi.Status(err) == http.StatusNotFound:
		return e.errNoQueue(e.Queue)
	case err != nil:
		return err
	case e.JSON:
		return printJSON(std.Out, encoded)
	}
	var q queueExplanation
	if err := json.Unmarshal(encoded, &q); err != nil {
		return err
	}
	return cmp.Or(q.printSummary(std.Out, e.Queue), q.printPolicies(std.Out), q.printReasons(std.Out),
		q.Discarded.print(std.Out), q.Drain.Keys.print(std.Out))
}

func (q *queueExplanation) printSummary(out io.Writer, name string) error {
	state := strings.ReplaceAll(q.Drain.State, "_", " ")
	if q.State == "paused" || state == "" {
		state = q.State
	}
	err := printLine(out, "queue %s: %s, %d ready, %s%d unacknowledged, %d consumers",
		name, state, q.Ready, scheduledCount(q.Scheduled), q.Unacked, q.Consumers)
	switch {
	case err != nil:
	case q.Drain.FallingBehind:
		err = printLine(out, "falling behind: the oldest ready message has waited %s", roughSeconds(q.Age))
	case q.Drain.EmptyIn > 0:
		err = printLine(out, "empty in about %s: the oldest ready message has waited %s", roughSeconds(q.Drain.EmptyIn), roughSeconds(q.Age))
	case q.Age >= uint64(longWait.Seconds()):
		err = printLine(out, "the oldest ready message has waited %s", roughSeconds(q.Age))
	}
	if err != nil || len(q.Definition) == 0 {
		return err
	}
	var settings []string
	for _, key := range slices.Sorted(maps.Keys(q.Definition)) {
		settings = append(settings, key+"="+unquoted(string(q.Definition[key])))
	}
	return printLine(out, "policy: %s", strings.Join(settings, " "))
}

func (q *queueExplanation) printReasons(out io.Writer) error {
	if len(q.Drain.Reasons) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	t := newTable(out, "REASON", "MESSAGES", "STUCK", "MEANING")
	for _, r := range q.Drain.Reasons {
		meaning := reasonMeanings[r.Reason]
		if r.Detail != "" {
			meaning += ": " + r.Detail
		}
		t.row(r.Reason, r.Messages, r.Stuck, meaning)
	}
	return t.flush()
}

// print prints nothing for nil.
func (k *fairKeys) print(out io.Writer) error {
	if k == nil {
		return nil
	}
	if k.Ignored {
		return printLine(out, "fair-key and the limits per key are ignored: the queue has a length limit or message groups")
	}
	fmt.Fprintf(out, "\nkeys: %d", k.Count)
	if k.Unscanned > 0 {
		fmt.Fprintf(out, ", and about %d messages whose key is not known yet", k.Unscanned)
	}
	if k.Largest == nil {
		fmt.Fprint(out, "; only users who may read the queue see their values")
	}
	if _, err := fmt.Fprintln(out); err != nil || len(k.Largest) == 0 {
		return err
	}
	t := newTable(out, "KEY", "READY", "UNACKED")
	for _, key := range k.Largest {
		text := "(no header)"
		if key.Key != nil {
			text = cmp.Or(*key.Key, `""`)
		}
		t.row(text, key.Ready, key.Unacked)
	}
	return t.flush()
}
