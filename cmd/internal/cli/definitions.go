package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// maxDefinitionsBytes is the largest file that a node imports.
const maxDefinitionsBytes = 64 << 20

// standardStream is the file name that selects standard input or output.
const standardStream = "-"

type definitionsCommand struct {
	Export exportDefinitions `cmd:"" help:"Write users, virtual hosts, permissions, policies, parameters, queues, exchanges and bindings as JSON. With --vhost, write only the contents of that virtual host."`
	Import importDefinitions `cmd:"" help:"Validate a definitions file from Warren or RabbitMQ, then create and update what it defines. With --vhost, import its contents into that virtual host."`
}

// definitionsTarget holds the flags that export and import share.
type definitionsTarget struct{ adminTarget }

// scope returns the value of the flag --vhost, or "" for the whole cluster. WARREN_VHOST does not
// count, because it would make a backup incomplete without notice.
func (t *definitionsTarget) scope(command *kong.Context) (string, error) {
	if !hasVhostFlag(command) {
		return "", nil
	}
	if t.Vhost == "" {
		return "", usageErrorf("--vhost is empty: name a virtual host, or omit the flag for the whole cluster")
	}
	return t.Vhost, nil
}

// hasVhostFlag reports whether the command line has --vhost.
func hasVhostFlag(command *kong.Context) bool { return hasFlag(command, "vhost") }

func hasFlag(command *kong.Context, name string) bool {
	return slices.ContainsFunc(command.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == name })
}

// explainScope rewrites the API's errors for a missing vhost and a missing route.
func (t *definitionsTarget) explainScope(err error) error {
	switch status := adminapi.Status(err); {
	case status == http.StatusBadRequest && err.Error() == "vhost_not_found":
		return fmt.Errorf("virtual host %q does not exist: create it with warren declare vhost", t.Vhost)
	case status == http.StatusNotFound:
		return errors.New("the node has no route for definitions: check --http, and upgrade every node")
	}
	return err
}

type importDefinitions struct {
	definitionsTarget
	File   string `arg:"" help:"Definitions file, or - for standard input."`
	DryRun bool   `help:"Validate the file and report what would change, but change nothing."`
	JSON   bool   `name:"json" help:"Print the report, or the file's problems, as JSON."`
	Yes    bool   `help:"Do not ask before policies remove queued messages, or shovels and federation links take messages from another broker."`
}

// Run imports the file and prints the report.
func (c *importDefinitions) Run(ctx context.Context, command *kong.Context, std Streams) error {
	vhost, err := c.scope(command)
	if err != nil {
		return err
	}
	file, err := c.readFile(std.In)
	if err != nil {
		return err
	}
	api, err := c.admin(ctx)
	if err != nil {
		return err
	}
	var report adminapi.Report
	if err = c.confirmEffects(ctx, api, vhost, file, std); err == nil {
		report, err = api.Import(ctx, vhost, file, c.DryRun)
	}
	if refusal, ok := errors.AsType[*adminapi.Error](err); ok && len(refusal.Problems) > 0 {
		return c.invalid(std.Out, refusal.Problems)
	}
	if c.Yes || c.DryRun {
		c.printEffects(std.Err, report)
	}
	switch {
	case err != nil:
		return c.explainScope(err)
	case c.JSON:
		err = printJSON(std.Out, report)
	default:
		err = c.printReport(std.Out, report)
	}
	if skipped := report.Total().Skipped; err == nil && skipped > 0 && !c.DryRun {
		return fmt.Errorf("skipped %d of the entries; the report gives the reasons", skipped)
	}
	return err
}

func (c *importDefinitions) name() string { return streamName(c.File, "standard input") }

func (c *importDefinitions) readFile(in io.Reader) ([]byte, error) {
	if c.File != standardStream {
		f, err := os.Open(c.File)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	file, err := io.ReadAll(io.LimitReader(in, maxDefinitionsBytes+1))
	if len(file) > maxDefinitionsBytes {
		return nil, fmt.Errorf("%s exceeds the limit of %d MiB: import it in parts", c.name(), maxDefinitionsBytes>>20)
	}
	return file, err
}

// locate returns a note with its position, in the form that editors understand.
func (c *importDefinitions) locate(n adminapi.Note) string {
	if n.Line == 0 {
		return n.String()
	}
	return fmt.Sprintf("%s:%d:%d: %s", c.name(), n.Line, n.Column, n)
}

// invalid returns the error for a file with problems.
func (c *importDefinitions) invalid(out io.Writer, problems []adminapi.Note) error {
	lines := []string{printable.Text(c.name(), "") + " is invalid, so nothing was imported"}
	if c.JSON {
		if err := printJSON(out, map[string][]adminapi.Note{"problems": problems}); err != nil {
			return err
		}
		return errors.New(lines[0])
	}
	for _, p := range problems {
		lines = append(lines, printable.Text(c.locate(p), ""))
	}
	return exitError{1, errors.New(strings.Join(lines, "\n  "))}
}

func (c *importDefinitions) printReport(out io.Writer, r adminapi.Report) error {
	t := newTable(out, "SECTION", "CREATED", "UPDATED", "UNCHANGED", "SKIPPED")
	for _, section := range adminapi.Sections {
		if n := r.Counts[section]; n != (adminapi.Counts{}) {
			t.row(section, n.Created, n.Updated, n.Unchanged, n.Skipped)
		}
	}
	if err := t.flush(); err != nil {
		return err
	}
	// A write error is reported by the last line.
	for _, n := range r.Skipped {
		_ = printLine(out, "skipped: %s", c.locate(n))
	}
	for _, n := range r.Warnings {
		_ = printLine(out, "warning: %s", c.locate(n))
	}
	if r.DryRun {
		return printLine(out, "%s is valid; this dry run changed nothing", c.name())
	}
	summary := "imported " + c.name()
	total := r.Total()
	if total.Skipped > 0 {
		summary += fmt.Sprintf(", except for %d skipped entries", total.Skipped)
	}
	if total.Created+total.Updated == 0 {
		summary += "; nothing was changed"
	}
	return printLine(out, "%s", summary)
}
