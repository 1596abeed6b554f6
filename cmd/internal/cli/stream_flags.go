package cli

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/client"
)

// streamFlags are the flags of consume that only a stream accepts.
type streamFlags struct {
	Offset          string   `nonempty:"" placeholder:"POSITION" values:"first,last,next" help:"Where to start in a stream: first, last, next (default), an offset, an RFC 3339 time, or an age such as 90m."`
	Cursor          string   `nonempty:"" placeholder:"NAME" help:"Resume at this cursor of a stream, and advance it. --offset applies only if the cursor is new."`
	Filter          []string `sep:"none" placeholder:"VALUE" help:"Read only a stream's messages with this filter value (repeatable)."`
	MatchUnfiltered bool     `help:"With --filter, also read the messages without a filter value."`
	PrintOffset     bool     `help:"Print each message's offset in its stream, and a tab, before the body. --json always includes it."`
}

// streamOptions checks the flags. If any is given, the options make the broker refuse another kind
// of queue.
func (f *streamFlags) streamOptions() (client.StreamOptions, error) {
	o := client.StreamOptions{Cursor: f.Cursor, Filter: f.Filter, MatchUnfiltered: f.MatchUnfiltered}
	if f.MatchUnfiltered && len(f.Filter) == 0 {
		return o, usageErrorf("--match-unfiltered requires --filter")
	}
	if f.PrintOffset {
		o.Start = client.FromNext()
	}
	if f.Offset != "" {
		p, err := parsePosition(f.Offset)
		if err != nil {
			return o, usageErrorf("--offset %s: %v", f.Offset, err)
		}
		o.Start = p.start
	}
	return o, nil
}

// explainNotStream rewrites the broker's refusal of stream arguments, whose wording is RabbitMQ's.
func explainNotStream(err error, queue string) error {
	if text := brokerMessage(err); strings.HasSuffix(text, " rabbit_classic_queue") || strings.HasSuffix(text, " rabbit_quorum_queue") {
		return fmt.Errorf("queue %s is not a stream, which --offset, --cursor, --filter and --print-offset "+
			"require; nothing was consumed", queue)
	}
	return err
}

// explainStream rewrites the broker's refusal of a get or a purge on a stream. advice completes the
// sentence.
func explainStream(err error, queue, advice string) error {
	if text, _, _ := strings.Cut(brokerMessage(err), "'"); strings.HasSuffix(text, " not supported by stream queues queue ") {
		return fmt.Errorf("queue %s is a stream, %s", queue, advice)
	}
	return err
}
