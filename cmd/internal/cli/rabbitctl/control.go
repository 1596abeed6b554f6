package rabbitctl

import (
	"log/slog"
	"math"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
)

// controlCommands change the running process. Test suites use them to cause outages and alarms.
func controlCommands() []command {
	return []command{
		{"stop_app", "Stopping rabbit application on node {node} ...", anyNode,
			func(c *call) error { return c.post(adminsocket.StopAppPath) }},
		{"start_app", "Starting node {node} ...", anyNode, (*call).startApp},
		{"reset", "Resetting node {node} ...", anyNode, (*call).reset},
		{"force_reset", "Resetting node {node} ...", anyNode, (*call).reset},
		{"set_vm_memory_high_watermark [absolute] LIMIT", "Setting the memory limit of node {node} ...", readyNode, (*call).setMemoryLimit},
		{"set_disk_free_limit [mem_relative] LIMIT", "Setting the free disk space limit of node {node} ...", readyNode, (*call).setDiskLimit},
		{"eval [SET_ALARM|CLEAR_ALARM|REACHED_TARGET_CLUSTER_SIZE...]", "", noNode, (*call).eval},
		{"set_log_level LEVEL", `Setting log level to "{0}" ...`, loadedNode, (*call).setLogLevel},
	}
}

func (c *call) post(path string) error { return c.api.Do(c.ctx, http.MethodPost, path, nil, nil) }

func (c *call) startApp() error {
	if err := c.post(adminsocket.StartAppPath); err != nil {
		return err
	}
	for progressed := time.Now(); ; {
		switch err := c.reach(); {
		case err != nil || c.node.NotReady == "":
			return err
		case !c.node.Clustered:
			return c.await()
		case c.node.Stopped, c.node.State != nil && c.node.State.Removed, time.Since(progressed) > adminsocket.JoinTimeout:
			return c.notReady()
		case c.node.IsProgressing():
			progressed = time.Now()
		}
		// A script that starts the nodes in turn would otherwise never reach the others.
		if reason := MissingPeers(c.ctx, c.site); reason != "" {
			c.announce("The Warren node {node} is waiting for other nodes to start: " + reason)
			return nil
		}
		if !poll.Sleep(c.ctx, retryInterval) {
			return failure{exitTimeout, c.notReady().Error()}
		}
	}
}

func (c *call) reset() error {
	if !c.node.Stopped {
		return failure{exitUsage, "this command deletes all data of a stopped node; run rabbitmqctl stop_app first"}
	}
	if c.command == "force_reset" {
		return c.post(adminsocket.ResetPath + "?force")
	}
	return c.post(adminsocket.ResetPath)
}

// parseBytes returns nil unless text is a size.
func parseBytes(text string) *uint64 {
	if n, ok := rabbitconf.ParseSize(text); ok {
		return &n
	}
	return nil
}

// parseShare returns nil unless text is a number from 0 to limit.
func parseShare(text string, limit float64) *float64 {
	if share, err := strconv.ParseFloat(text, 64); err == nil && share >= 0 && share <= limit {
		return &share
	}
	return nil
}

func (c *call) setMemoryLimit() error {
	alarm := adminsocket.Alarm{Share: parseShare(strings.Join(c.args, " "), 1)}
	if c.args[0] == "absolute" {
		alarm.Bytes = parseBytes(c.arg(1))
	}
	if alarm.Share == nil && alarm.Bytes == nil {
		return failure{exitData, "give a fraction of the memory, such as 0.6, or a size, such as absolute 2GB"}
	}
	return c.setAlarm(alarm)
}

func (c *call) setDiskLimit() error {
	alarm := adminsocket.Alarm{Disk: true, Bytes: parseBytes(strings.Join(c.args, " "))}
	if c.args[0] == "mem_relative" {
		alarm.Share = parseShare(c.arg(1), math.MaxFloat64)
	}
	if alarm.Share == nil && alarm.Bytes == nil {
		return failure{exitData, "give a size, such as 2GB, or a multiple of the memory, such as mem_relative 1.5"}
	}
	return c.setAlarm(alarm)
}

func (c *call) setAlarm(alarm adminsocket.Alarm) error {
	var warnings []string
	err := c.api.Do(c.ctx, http.MethodPost, adminsocket.AlarmPath, alarm, &warnings)
	for _, text := range warnings {
		c.warn(text)
	}
	return err
}

// eval recognizes the two expressions with which client libraries' tests raise and clear an alarm, and
// the startup probe of RabbitMQ's Cluster Operator.
func (c *call) eval() error {
	expression := strings.Join(strings.Fields(c.arg(0)), "")
	if expression == "rabbit_nodes:reached_target_cluster_size()." {
		if err := c.reach(); err != nil {
			return err
		}
		c.line(strconv.FormatBool(c.node.State != nil && c.node.State.Formed))
		return nil
	}
	const alarm = `\{resource_limit,(memory|disk),node\(\)\}`
	pattern := regexp.MustCompile(`^rabbit_alarm:(?:set_alarm\(\{` + alarm + `,\[\]\}\)|clear_alarm\(` + alarm + `\))\.$`)
	match := pattern.FindStringSubmatch(expression)
	if match == nil {
		return c.unsupported()
	}
	if err := c.reach(); err != nil {
		return err
	}
	if err := c.setAlarm(adminsocket.Alarm{Disk: match[1]+match[2] == "disk", Raised: new(match[1] != "")}); err != nil {
		return err
	}
	return c.report("ok")
}

var logLevels = map[string]slog.Level{"debug": slog.LevelDebug, "info": slog.LevelInfo, "notice": slog.LevelInfo,
	"warning": slog.LevelWarn, "error": slog.LevelError, "critical": slog.LevelError, "alert": slog.LevelError,
	"emergency": slog.LevelError, "none": slog.LevelError}

func (c *call) setLogLevel() error {
	level, ok := logLevels[c.args[0]]
	if !ok {
		return failure{exitData, "the level must be debug, info, warning or error"}
	}
	return c.api.Do(c.ctx, http.MethodPost, adminsocket.LogLevelPath, level, nil)
}
