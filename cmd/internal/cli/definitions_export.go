package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
)

type exportDefinitions struct {
	definitionsTarget
	File string `arg:"" optional:"" help:"File to create or replace, readable only by its owner (default: standard output)."`
}

// Run writes the definitions, and warns of those that RabbitMQ could not use. It fails, after
// writing them, if they omit an object.
func (c *exportDefinitions) Run(ctx context.Context, command *kong.Context, std Streams) error {
	vhost, err := c.scope(command)
	if err != nil {
		return err
	}
	api, err := c.admin(ctx)
	if err != nil {
		return err
	}
	compact, err := api.Export(ctx, vhost)
	if err != nil {
		return c.explainScope(err)
	}
	var content portability
	var indented bytes.Buffer
	if json.Unmarshal(compact, &content) != nil || content.Version == "" || json.Indent(&indented, compact, "", "  ") != nil {
		return errors.New("the response is not a definitions file: check --http")
	}
	file := append(printable.JSON(bytes.TrimSpace(indented.Bytes())), '\n')
	if c.File == "" || c.File == standardStream {
		protectOutput(std)
		if _, err = std.Out.Write(file); err == nil {
			err = syncFile(std.Out)
		}
	} else if err = writePrivateFile(c.File, file); err == nil {
		err = printLine(std.Err, "exported definitions to %s", c.File)
	}
	if err != nil {
		return err
	}
	omitted := 0
	for _, n := range content.Notes {
		effect := "changes"
		if n.Omitted {
			effect = "omits"
			omitted++
		}
		warn(std.Err, fmt.Sprintf("the export %s %q in the %s of virtual host %q: %s", effect, n.Name, n.Section,
			cmp.Or(n.Vhost, vhost), n.Reason))
	}
	if len(file) > maxDefinitionsBytes {
		warn(std.Err, fmt.Sprintf("the export exceeds the %d MiB that an import takes: export each virtual host with "+
			"--vhost, or use warren backup", maxDefinitionsBytes>>20))
	}
	warnAll(std.Err, content.warnings())
	if omitted > 0 {
		return fmt.Errorf("the export lacks %d objects; warren backup includes them", omitted)
	}
	return nil
}

// writePrivateFile gives a file new contents and mode 0600, or leaves it as it was. It follows a symbolic
// link, and writes to a device or a pipe directly.
func writePrivateFile(path string, data []byte) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return os.WriteFile(path, data, 0o600)
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return withoutTemporaryName(path, atomicfile.Replace(path, data, 0o600))
}
