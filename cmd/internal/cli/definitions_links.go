package cli

import (
	"context"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// confirmLinks asks before an import starts shovels or federation links that take messages from another
// broker. In a test copy of a cluster, they would take the original's messages.
func (c *importDefinitions) confirmLinks(ctx context.Context, api *adminapi.Client, vhost string, file []byte, std Streams) error {
	if c.Yes {
		return nil
	}
	preview, err := api.Import(ctx, vhost, file, true)
	if err != nil || len(preview.Links) == 0 {
		return err
	}
	for _, n := range preview.Links {
		_ = printLine(std.Err, "%s", c.locate(n)) // the question or the error follows
	}
	switch {
	case c.DryRun:
		return nil
	case keyboard(std.In) == nil || c.File == standardStream:
		return usageErrorf("nothing was imported: add --yes to let this cluster take those messages, " +
			"or remove these entries from the file")
	}
	return confirm(ctx, std.In, std.Err, "Do you want this cluster to take those messages?")
}
