package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// matchingRequests is how many queues are changed at once.
const matchingRequests = 8

// queueSelection selects one queue by name, or several by a pattern.
type queueSelection struct {
	adminTarget
	Queue    string `arg:"" optional:"" help:"Queue name."`
	Matching string `placeholder:"REGEX" help:"Instead of one queue, select those whose name matches this regular expression. The command lists them and asks before it changes them."`
	Yes      bool   `help:"Do not ask before changing the queues that --matching selects, or before removing messages that the trash cannot keep."`
}

// Validate is Kong's hook.
func (s *queueSelection) Validate() error {
	switch {
	case s.Queue == "" && s.Matching == "":
		return errors.New("expected the name of a queue, or --matching with a pattern")
	case s.Queue != "" && s.Matching != "":
		return errors.New("give either the name of a queue or --matching, not both")
	}
	return nil
}

// queueAction is a change that the management API makes to one queue.
type queueAction struct {
	verb, done        string
	method, suffix    string // suffix follows the queue's path
	removal           string // the action of its preview, if it removes messages
	streams           bool   // it applies to streams too
	ifEmpty, ifUnused bool
}

// matchedQueue is a row of the preview.
type matchedQueue struct {
	ID         uint64 // 0 if the leader is older
	Upto       string // tells the listed messages from later ones; "" below feature level 28
	Name, Type string
	Exclusive  bool
	Consumers  uint64
	Ready      uint64 `json:"messages_ready"`
	Unacked    uint64 `json:"messages_unacknowledged"`
	Scheduled  uint64 `json:"messages_scheduled"`
}

// queueOutcome is the result of an action for one queue.
type queueOutcome struct {
	err      error
	warnings []string
	Spared   uint64 // by a purge
}

// removes reports whether the action removes messages.
func (a *queueAction) removes() bool { return a.removal != "" }

// removed returns how many messages of a queue the action removes.
func (a *queueAction) removed(q *matchedQueue) uint64 {
	if a.removal == "purge" {
		return q.Ready + q.Scheduled
	}
	return q.Ready + q.Scheduled + q.Unacked
}

// exclusion returns why the action would be refused for a queue, or "".
func (a *queueAction) exclusion(q *matchedQueue) string {
	switch {
	case q.Exclusive:
		return "exclusive to a connection"
	case q.Type == "stream" && !a.streams:
		return "streams"
	case a.ifEmpty && q.Ready+q.Unacked+q.Scheduled > 0:
		return "not empty"
	case a.ifUnused && q.Consumers > 0:
		return "in use"
	}
	return ""
}

// path returns the request for a queue. It fails if the queue has been declared again meanwhile, and
// removes no message that has arrived since.
func (a *queueAction) path(vhost string, q *matchedQueue) string {
	query := url.Values{"if-id": {strconv.FormatUint(q.ID, 10)}}
	if a.removes() && q.Upto != "" {
		query.Set("upto", q.Upto)
	}
	if a.ifEmpty {
		query.Set("if-empty", "true")
	}
	if a.ifUnused {
		query.Set("if-unused", "true")
	}
	return adminapi.Path("queues", vhost, q.Name) + a.suffix + "?" + query.Encode()
}

// changeMatching previews the queues that --matching selects, and changes them once that is confirmed.
func (s *queueSelection) changeMatching(ctx context.Context, std Streams, a queueAction) error {
	pattern, err := regexp.Compile(s.Matching)
	if err != nil {
		return usageErrorf("--matching: %v", err)
	}
	if pattern.MatchString("") { // as "^$PREFIX" does if the variable is not set
		return usageErrorf("--matching %q matches even an empty name; to select all queues, write --matching .", s.Matching)
	}
	s.tag = "management"
	api, err := s.admin(ctx)
	if err != nil {
		return err
	}
	// The API's search ignores case by default, and older releases ignore the search.
	query := url.Values{"search": {"(?-i)" + s.Matching}, "use_regex": {"true"},
		"columns": {"id,upto,name,type,exclusive,consumers,messages_ready,messages_unacknowledged,messages_scheduled"}}
	var queues []matchedQueue
	err = api.Get(ctx, adminapi.Path("queues", s.Vhost)+"?"+query.Encode(), &queues)
	if adminapi.Status(err) == http.StatusNotFound {
		return fmt.Errorf("there is no virtual host %s", s.Vhost)
	} else if err != nil {
		return err
	}
	if len(queues) > 0 && queues[0].ID == 0 {
		return errors.New("the leader does not support --matching; upgrade every node")
	}
	queues = slices.DeleteFunc(queues, func(q matchedQueue) bool { return !pattern.MatchString(q.Name) })
	if queues = a.applicable(std, queues); len(queues) == 0 {
		return printLine(std.Out, "no queue to %s in virtual host %s; nothing was changed", a.verb, s.Vhost)
	}
	if err := a.preview(std, s.Vhost, queues); err != nil {
		return err
	}
	if a.removes() && queues[0].Upto == "" {
		warn(std.Err, "below feature level 28, messages that arrive after this preview are removed too")
	}
	var preview removalPreview
	if a.removes() {
		preview = s.previewRemoval(ctx, s.removalOf(a, queues))
		warnAll(std.Err, preview.Losses)
	}
	if !s.Yes {
		if err := confirmTask(ctx, std, a.verb+" these queues"); err != nil {
			return err
		}
	}
	if err = a.report(std, queues, a.apply(ctx, api, s.Vhost, queues)); err == nil {
		preview.pointToTrash(std)
	}
	return err
}

// removalOf describes an action on the matching queues for its preview.
func (s *queueSelection) removalOf(a queueAction, queues []matchedQueue) removal {
	var messages uint64
	request := removalRequest{Action: a.removal}
	for _, q := range queues {
		request.Names, messages = append(request.Names, q.Name), messages+a.removed(&q)
	}
	return removal{removalRequest: request, vhost: s.Vhost, yes: s.Yes,
		atRisk: func(context.Context) string { return describeMessages(messages) }}
}

// applicable removes the queues for which the action would be refused, and warns of them.
func (a *queueAction) applicable(std Streams, queues []matchedQueue) []matchedQueue {
	skipped := map[string]int{}
	queues = slices.DeleteFunc(queues, func(q matchedQueue) bool {
		why := a.exclusion(&q)
		if why != "" {
			skipped[why]++
		}
		return why != ""
	})
	for _, why := range slices.Sorted(maps.Keys(skipped)) {
		warn(std.Err, fmt.Sprintf("skipping the matches that are %s: %d", why, skipped[why]))
	}
	return queues
}

func (a *queueAction) preview(std Streams, vhost string, queues []matchedQueue) error {
	var total matchedQueue
	t := newTable(std.Out, "NAME", "READY", "UNACKED", "CONSUMERS")
	for _, q := range queues {
		t.row(q.Name, q.Ready, q.Unacked, q.Consumers)
		total.Ready += q.Ready
		total.Unacked += q.Unacked
		total.Scheduled += q.Scheduled
		total.Consumers += q.Consumers
	}
	if err := t.flush(); err != nil {
		return err
	}
	return printLine(std.Out, "%s to %s in virtual host %s: %d messages ready, %s%d unacknowledged, %d consumers",
		countQueues(queues), a.verb, vhost, total.Ready, scheduledCount(total.Scheduled), total.Unacked, total.Consumers)
}

var errNotAttempted = errors.New("not attempted, because the command stopped")

// apply returns the result for each queue. It sends no request twice, since a second purge would
// remove newer messages. It stops when ctx ends, or when no leader answers within --timeout.
func (a *queueAction) apply(ctx context.Context, api *adminapi.Client, vhost string, queues []matchedQueue) []queueOutcome {
	results := slices.Repeat([]queueOutcome{{err: errNotAttempted}}, len(queues))
	var taken atomic.Int64
	var unreachable atomic.Bool
	var workers sync.WaitGroup
	for range matchingRequests {
		workers.Go(func() {
			for ctx.Err() == nil && !unreachable.Load() {
				i := int(taken.Add(1)) - 1
				if i >= len(queues) {
					return
				}
				result := &results[i]
				err := api.WithWarnings(func(text string) { result.warnings = append(result.warnings, text) }).
					Change(ctx, a.method, a.path(vhost, &queues[i]), nil, result)
				switch {
				case err == nil, errors.Is(err, adminapi.ErrMayHaveChanged):
				case ctx.Err() != nil:
					err = fmt.Errorf("interrupted (%w)", adminapi.ErrMayHaveChanged)
				case adminapi.Temporary(err):
					unreachable.Store(true)
				case adminapi.Status(err) == http.StatusNotFound:
					err = errors.New("it no longer exists")
				}
				result.err = err
			}
		})
	}
	workers.Wait()
	return results
}

// report names each queue that was not changed for certain, and fails if there is one.
func (a *queueAction) report(std Streams, queues []matchedQueue, results []queueOutcome) error {
	failed := 0
	for i, r := range results {
		if r.Spared > 0 {
			r.warnings = append(r.warnings, fmt.Sprintf("kept %d messages that arrived after the preview", r.Spared))
		}
		for _, text := range r.warnings {
			warn(std.Err, "queue "+queues[i].Name+": "+text)
		}
		if r.err != nil {
			failed++
			_ = printLine(std.Err, "warren: queue %s: %s", queues[i].Name, oneLine(r.err)) // the status reports it too
		}
	}
	if failed > 0 {
		return fmt.Errorf("%s %d of %s; the failures are listed above", a.done, len(queues)-failed, countQueues(queues))
	}
	return printLine(std.Out, "%s %s", a.done, countQueues(queues))
}

func countQueues(queues []matchedQueue) string {
	if len(queues) == 1 {
		return "1 queue"
	}
	return strconv.Itoa(len(queues)) + " queues"
}
