package cli

import (
	"fmt"
	"io"
	"time"
)

// discardMeanings describes the reasons of docs/operate/discards.md that a queue can outlive.
var discardMeanings = map[string]string{
	"purged":                 "the queue was purged; see warren trash list",
	"delivery_limit":         "they exceeded the delivery limit; see warren trash list",
	"rejected":               "consumers rejected them, and the queue has no dead-letter exchange",
	"expired":                "their TTL ended, and the queue has no dead-letter exchange",
	"maxlen":                 "the queue was full, and has no dead-letter exchange",
	"retention":              "the stream's retention removed them",
	"duplicate":              "an earlier message had the same deduplication header",
	"dead_letter_unroutable": "no queue accepted them as dead letters",
	"erased":                 "an operator deleted them",
	"corrupt":                "an operator deleted them because they were corrupt",
	"replaced":               "a job with the same x-delay-id replaced them",
	"cancelled":              "a message with x-delay-cancel cancelled them",
	"transient":              "they were transient, and the whole cluster restarted",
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
