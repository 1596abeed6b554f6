package cli

import (
	"context"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// queueTarget selects a queue through the management API.
type queueTarget struct {
	adminTarget
	Queue string `arg:"" help:"Queue name."`
}

// connectToQueue returns a client of the management API, and the path of a queue.
func (t *adminTarget) connectToQueue(ctx context.Context, queue string) (api *adminapi.Client, path string, err error) {
	if queue == "" {
		return nil, "", usageErrorf("the name of the queue is empty")
	}
	t.tag = "management"
	api, err = t.admin(ctx)
	return api, adminapi.Path("queues", t.Vhost, queue), err
}

func (t *adminTarget) errNoQueue(queue string) error {
	return fmt.Errorf("no queue %s in virtual host %s", queue, t.Vhost)
}

// setPaused pauses or resumes the selected queues, and prints the result.
func (s *queueSelection) setPaused(ctx context.Context, std Streams, verb, done string) error {
	if s.Matching != "" {
		return s.changeMatching(ctx, std, queueAction{verb: verb, done: done, method: http.MethodPut, suffix: "/" + verb})
	}
	api, path, err := s.connectToQueue(ctx, s.Queue)
	if err != nil {
		return err
	}
	api = api.WithWarnings(func(text string) { warn(std.Err, text) })
	switch err := api.Change(ctx, http.MethodPut, path+"/"+verb, nil, nil); {
	case err == nil:
		return printLine(std.Out, "%s queue %s", done, s.Queue)
	case adminapi.Status(err) != http.StatusNotFound:
		return err
	case api.Get(ctx, path, nil) == nil:
		return fmt.Errorf("the leader cannot %s queues; upgrade every node", verb)
	}
	return s.errNoQueue(s.Queue)
}

type pauseCommand struct{ queueSelection }

// Run pauses the queues.
func (p *pauseCommand) Run(ctx context.Context, std Streams) error {
	return p.setPaused(ctx, std, "pause", "paused")
}

type resumeCommand struct{ queueSelection }

// Run resumes the queues.
func (r *resumeCommand) Run(ctx context.Context, std Streams) error {
	return r.setPaused(ctx, std, "resume", "resumed")
}
