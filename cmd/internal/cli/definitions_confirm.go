package cli

import (
	"context"
	"io"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// confirmEffects asks before an import removes queued messages, or starts shovels or federation links that
// take messages from another broker. In a test copy of a cluster, those would take the original's messages.
func (c *importDefinitions) confirmEffects(ctx context.Context, api *adminapi.Client, vhost string, file []byte, std Streams) error {
	if c.Yes || c.DryRun {
		return nil
	}
	preview, err := api.Import(ctx, vhost, file, true)
	if err != nil || len(preview.Links)+len(lossesOf(preview)) == 0 {
		return err
	}
	c.printEffects(std.Err, preview)
	if keyboard(std.In) == nil || c.File == standardStream {
		return usageErrorf("nothing was imported: add --yes to accept this, or remove these entries from the file")
	}
	return confirm(ctx, std.In, std.Err, "Do you want to import "+printable.Text(c.name(), "")+"?")
}

// printEffects prints what confirmEffects asks about.
func (c *importDefinitions) printEffects(out io.Writer, r adminapi.Report) {
	for _, n := range r.Links {
		_ = printLine(out, "%s", c.locate(n)) // a failure to warn must not fail the command
	}
	warnAll(out, lossesOf(r))
}

// lossesOf returns the losses in a report or, if the leader predicts none, a warning that there may be some.
func lossesOf(r adminapi.Report) []string {
	changes := func(section string) bool { n := r.Counts[section]; return n.Created+n.Updated > 0 }
	if r.Losses == nil && (changes("policies") || changes("parameters")) {
		return []string{"the effect of policies and parameters on queues was not checked: " + errNoPrediction.Error()}
	}
	return r.Losses
}
