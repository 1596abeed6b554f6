package rabbitctl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

func objectCommands() []command {
	return []command{
		{"purge_queue QUEUE", "Purging queue '{0}' in vhost '{vhost}' ...", readyNode, func(c *call) error {
			return ifMissing(c.delete("queues", c.vhost(), c.args[0], "contents"), failure{exitData, "No such queue was found"})
		}},
		{"delete_queue QUEUE [--if-empty] [--if-unused]", "Deleting queue '{0}' on vhost '{vhost}' ...", readyNode, (*call).deleteQueue},
		{"close_connection PID REASON", "Closing connection {0}, reason: {1}...", readyNode, func(c *call) error {
			name, err := url.QueryUnescape(strings.Trim(c.args[0], "<>"))
			if err == nil {
				err = c.close(c.args[1], name)
			}
			return ifMissing(err, failure{exitData, "No such connection; see list_connections pid"})
		}},
		{"close_all_user_connections USER REASON", "Closing connections of user {0}, reason: {1}...", readyNode,
			func(c *call) error { return c.close(c.args[1], "username", c.args[0]) }},
		{"close_all_connections REASON [--global] [--limit=N] [--per-connection-delay=MS]", "Closing connections, reason: {0}...", readyNode,
			(*call).closeAll},
		{"export_definitions FILE|- [--format=json]", "", readyNode, onlyJSON((*call).exportDefinitions)},
		{"import_definitions [FILE] [--format=json]", "Importing definitions in JSON ...", readyNode, onlyJSON((*call).importDefinitions)},
		{"enable_feature_flag FLAG|all [--opt-in] [--experimental]", `Enabling feature flag "{0}" ...`, readyNode, func(c *call) error {
			if c.args[0] == "all" { // Warren's are always enabled
				return nil
			}
			return c.put(object{}, "feature-flags", c.args[0], "enable")
		}},
	}
}

func (c *call) deleteQueue() error {
	queue, err := get[object](c, "queues", c.vhost(), c.args[0])
	if err == nil {
		conditions := fmt.Sprintf("?if-empty=%t&if-unused=%t", c.has("if-empty"), c.has("if-unused"))
		err = c.api.Do(c.ctx, http.MethodDelete, adminapi.Path("queues", c.vhost(), c.args[0])+conditions, nil, nil)
	}
	if err != nil {
		return ifMissing(err, failure{exitUsage, "No such queue was found"})
	}
	return c.report("Queue was successfully deleted with " + queue.text("messages_ready") + " ready messages")
}

// close closes the connections at a path below /api/connections.
func (c *call) close(reason string, segments ...string) error {
	path, err := route(append([]string{"connections"}, segments...)...)
	if err != nil {
		return err
	}
	return c.api.WithReason(clean(reason)).Do(c.ctx, http.MethodDelete, path, nil, nil)
}

func (c *call) closeAll() error {
	limit, badLimit := strconv.ParseUint(cmp.Or(c.flags["limit"], "0"), 10, 31)
	delay, badDelay := strconv.ParseUint(cmp.Or(c.flags["per-connection-delay"], "0"), 10, 31)
	if badLimit != nil || badDelay != nil {
		return failure{exitUsage, "--limit and --per-connection-delay must be whole numbers"}
	}
	segments := []string{"vhosts", c.vhost(), "connections"}
	if c.has("global") {
		segments = segments[2:]
	}
	rows, err := get[[]object](c, segments...)
	if err != nil {
		return ifMissing(err, noVhost(exitData, c.vhost()))
	}
	if c.node.Clustered && !c.has("global") {
		rows = slices.DeleteFunc(rows, func(row object) bool { return row.text("node") != c.node.Name })
	}
	if limit > 0 {
		rows = rows[:min(len(rows), int(limit))]
	}
	for _, row := range rows {
		if err := ifMissing(c.close(c.args[0], row.text("name")), nil); err != nil {
			return err
		}
		poll.Sleep(c.ctx, time.Duration(delay)*time.Millisecond)
	}
	return c.report(fmt.Sprint("Closed ", len(rows), " connections"))
}

func onlyJSON(run func(*call) error) func(*call) error {
	return func(c *call) error {
		if c.has("format") && !strings.EqualFold(c.flags["format"], "json") {
			return failure{exitUsage, "Warren has definitions only in JSON; remove --format"}
		}
		return run(c)
	}
}

func (c *call) exportDefinitions() error {
	file, err := c.api.Export(c.ctx, "")
	if err != nil {
		return err
	} else if c.args[0] == "-" {
		_ = atomicfile.MakePrivate(c.Out) // RabbitMQ's command prints no warning
		c.line(string(readable(file)))
		return nil
	}
	c.announce(`Exporting definitions in JSON to a file at "{0}" ...`)
	if err := atomicfile.WritePrivate(c.args[0], file); err != nil {
		return failure{exitData, err.Error()}
	}
	return nil
}

// maxDefinitionsBytes is above the node's limit, so that the node refuses a truncated file.
const maxDefinitionsBytes = 256 << 20

func (c *call) importDefinitions() error {
	source := c.In
	if len(c.args) > 0 && c.args[0] != "-" {
		f, err := os.Open(c.args[0])
		if err != nil {
			return failure{exitData, err.Error()}
		}
		defer f.Close()
		source = f
	}
	file, err := io.ReadAll(io.LimitReader(source, maxDefinitionsBytes))
	if err != nil {
		return failure{exitData, err.Error()}
	}
	report, err := c.api.Import(c.ctx, "", file, false)
	if e, ok := errors.AsType[*adminapi.Error](err); ok && e.Status == http.StatusBadRequest {
		return failure{exitData, e.Reason}
	} else if err != nil {
		return err
	}
	for _, note := range report.Skipped {
		c.warn("skipped " + note.String())
	}
	for _, note := range report.Warnings {
		c.warn(note.String())
	}
	c.announce("Successfully imported the definitions.")
	return nil
}
