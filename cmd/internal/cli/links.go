package cli

import (
	"context"
	"net/http"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

type linksCommand struct {
	Release releaseLinks `cmd:"" help:"Start the shovels and federation links that a restore or recovery has held. They connect to their original brokers."`
}

type releaseLinks struct{ adminTarget }

// Run ends the hold.
func (c *releaseLinks) Run(ctx context.Context, command *kong.Context, std Streams) error {
	if hasVhostFlag(command) {
		return usageErrorf("links are released in all virtual hosts at once: omit --vhost")
	}
	api, err := c.admin(ctx)
	if err != nil {
		return err
	}
	switch err := api.Do(ctx, http.MethodDelete, adminapi.Path("link-hold"), nil, nil); {
	case adminapi.Status(err) == http.StatusNotFound:
		return printLine(std.Err, "no shovels or federation links are held")
	case err != nil:
		return err
	}
	return printLine(std.Err, "released the shovels and federation links")
}
