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

// connect returns a client of the management API, and the path of the queue.
func (t *queueTarget) connect(ctx context.Context) (api *adminapi.Client, path string, err error) {
	if t.Queue == "" {
		return nil, "", usageErrorf("the name of the queue is empty")
	}
	t.tag = "management"
	api, err = t.admin(ctx)
	return api, adminapi.Path("queues", t.Vhost, t.Queue), err
}

func (t *queueTarget) errMissing() error {
	return fmt.Errorf("no queue %s in virtual host %s", t.Queue, t.Vhost)
}

// change pauses or resumes the queue, and prints the result.
func (t *queueTarget) change(ctx context.Context, std Streams, action, result string) error {
	api, path, err := t.connect(ctx)
	if err != nil {
		return err
	}
	switch err := api.Change(ctx, http.MethodPut, path+"/"+action, nil, nil); {
	case err == nil:
		return printLine(std.Out, result, t.Queue)
	case adminapi.Status(err) != http.StatusNotFound:
		return err
	case api.Get(ctx, path, nil) == nil:
		return fmt.Errorf("the leader cannot %s queues; upgrade every node", action)
	}
	return t.errMissing()
}

type pauseCommand struct{ queueTarget }

// Run pauses the queue.
func (p *pauseCommand) Run(ctx context.Context, std Streams) error {
	return p.change(ctx, std, "pause", "paused queue %s")
}

type resumeCommand struct{ queueTarget }

// Run resumes the queue.
func (r *resumeCommand) Run(ctx context.Context, std Streams) error {
	return r.change(ctx, std, "resume", "resumed queue %s")
}
