package management

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker"
)

// Local reports whether a path must be served by the node that received the request, instead of
// being forwarded to the leader.
func Local(escapedPath string) bool {
	return strings.HasPrefix(escapedPath, "/api/health/checks/") ||
		strings.HasPrefix(escapedPath, "/api/healthchecks/") || escapedPath == adminScriptPath || isNodeChange(escapedPath) ||
		strings.TrimSuffix(escapedPath, "/") == "/api/backup" || strings.TrimSuffix(escapedPath, "/") == "/api/log"
}

// leaderKnown returns an error unless this node knows of a leader.
func leaderKnown(b *broker.Broker) error {
	if b.Where().NodeID == "" {
		return errors.New("the cluster has no leader; a majority of the nodes must be up")
	}
	return nil
}

// lowMemory and lowDisk report whether an alarm's text, such as "low on memory & disk", names
// memory or disk space.
func lowMemory(scarce string) bool { return strings.Contains(scarce, "memory") }
func lowDisk(scarce string) bool   { return strings.Contains(scarce, "disk") }

func (c *call) healthy() error { return c.ok(object{"status": "ok"}) }

// unhealthy responds with status 503, the reason and the extra fields.
func (c *call) unhealthy(reason string, more object) error {
	more["status"], more["reason"], more["error"] = "failed", reason, "failed"
	writeJSON(c.w, http.StatusServiceUnavailable, more)
	return nil
}

// leftBehind is the reason of a disk alarm that blocks no publisher.
const leftBehind = "the disk is full; publishing continues without this node, with reduced redundancy"

// alarms checks all nodes for alarms, since each blocks publishers or reduces redundancy.
func (c *call) alarms() error {
	if err := c.hasLeader(); err != nil {
		return c.unhealthy(err.Error(), object{"alarms": []object{}})
	}
	status, err := c.Status(c.ctx)
	if err != nil {
		return err
	}
	list, reasons := []object{}, []string{}
	for _, m := range status.Members {
		list = append(list, alarmsOf(c.Broker.NodeName(m.ID), m.Short)...)
		if m.Alarm != "" || m.LeftBehind() {
			reasons = append(reasons, m.ID+": "+cmp.Or(c.visibleAlarm(m.Alarm), leftBehind))
		}
	}
	return c.reportAlarms("There are alarms in effect in the cluster: "+strings.Join(reasons, "; "), list)
}

// localAlarms checks only this node for alarms.
func (c *call) localAlarms() error {
	reason, scarce := c.Broker.Alarm()
	return c.reportAlarms("There are alarms in effect on this node: "+cmp.Or(c.visibleAlarm(reason), leftBehind), alarmsOf(c.nodeName(), scarce))
}

func alarmsOf(node, scarce string) (list []object) {
	if lowMemory(scarce) {
		list = append(list, object{"node": node, "resource": "memory"})
	}
	if lowDisk(scarce) {
		list = append(list, object{"node": node, "resource": "disk"})
	}
	return list
}

func (c *call) reportAlarms(reason string, list []object) error {
	if len(list) == 0 {
		return c.healthy()
	}
	return c.unhealthy(reason, object{"alarms": list})
}
