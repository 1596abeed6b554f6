package cli

import (
	"context"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// removalRequest is the body of a request for the preview of a removal.
type removalRequest struct {
	Action string   `json:"action"`
	Names  []string `json:"names,omitempty"`
}

// removalPreview is the server's prediction of what a change does to stored messages.
type removalPreview struct {
	Messages, Final uint64
	Losses          []string // the user must confirm these
}

// removal is a change that may remove messages for good.
type removal struct {
	removalRequest
	vhost string
	task  string // such as "purge queue orders"
	yes   bool   // see --yes
	// atRisk describes what the change may delete, if the server gives no preview. "" stands for nothing.
	atRisk func(context.Context) string
}

// confirmLosses prints what a task would lose, and asks unless that is nothing or yes is set.
func confirmLosses(ctx context.Context, std Streams, losses []string, yes bool, task string) error {
	warnAll(std.Err, losses)
	if len(losses) == 0 || yes {
		return nil
	}
	return confirmTask(ctx, std, task)
}

// confirmTask asks whether to perform a task. It fails without a terminal.
func confirmTask(ctx context.Context, std Streams, task string) error {
	if keyboard(std.In) == nil {
		return usageErrorf("nothing was changed: add --yes to %s", task)
	}
	return confirm(ctx, std.In, std.Err, "Do you want to "+task+"?")
}

// askForPreview posts a request that changes nothing. It tries each node once, and gives up early if the
// user needs no answer.
func (t *adminTarget) askForPreview(ctx context.Context, yes bool, path string, request, preview any) error {
	timeout := max(t.Timeout, adviceTimeout)
	if yes {
		timeout = adviceTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	api, err := t.admin(ctx)
	if err != nil {
		return err
	}
	return api.WithoutWaiting().Do(ctx, http.MethodPost, path, request, preview)
}

// previewRemoval asks the server what a removal would lose. Without an answer, it assumes the worst.
func (t *adminTarget) previewRemoval(ctx context.Context, r removal) (p removalPreview) {
	t.tag = "management"
	err := t.askForPreview(ctx, r.yes, adminapi.Path("removals", r.vhost, "preview"), r.removalRequest, &p)
	if err == nil || r.yes {
		return p
	}
	cause := err.Error()
	if status := adminapi.Status(err); status == http.StatusNotFound || status == http.StatusMethodNotAllowed {
		cause = "the leader's release gives no preview"
	}
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	if what := r.atRisk(ctx); what != "" {
		p.Losses = []string{fmt.Sprintf("this may delete %s for good; the trash was not checked: %s", what, cause)}
	}
	return p
}

// remove calls apply, once the user has confirmed what the removal loses.
func (t *adminTarget) remove(ctx context.Context, std Streams, conn *client.Connection, r removal, apply requestFunc) error {
	p := t.previewRemoval(ctx, r)
	if err := confirmLosses(ctx, std, p.Losses, r.yes, r.task); err != nil {
		return err
	}
	err := t.timed(ctx, conn, apply)
	if err == nil {
		p.pointToTrash(std)
	}
	return err
}

// pointToTrash tells the user of a terminal that the trash keeps removed messages, if it does.
func (p removalPreview) pointToTrash(std Streams) {
	switch {
	case !isTerminal(std.Err) || p.Final == p.Messages:
	case p.Final == 0:
		_ = printLine(std.Err, "an administrator can restore the messages; see warren trash list")
	default:
		_ = printLine(std.Err, "an administrator can restore some of the messages; see warren trash list")
	}
}

// describeMessages is a result of removal.atRisk.
func describeMessages(n uint64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n, " messages")
}
