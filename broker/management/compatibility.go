package management

import (
	"crypto/rand"
	"io"
	"net/http"
	"regexp"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth/password"
)

// This file answers the requests with which tools probe or drive features of RabbitMQ that Warren
// has no setting for.

// featureFlag is a feature flag of RabbitMQ compatibleVersion. All are permanently enabled.
type featureFlag struct{ name, description string }

const noEffect = "Listed for the scripts that enable it; it has no effect"

var featureFlags = []featureFlag{
	{"classic_mirrored_queue_version", "Queues accept a version, which has no effect"},
	{"classic_queue_type_delivery_support", "All queue types deliver messages in the same way"},
	{"delete_ra_cluster_mqtt_node", noEffect},
	{"detailed_queues_endpoint", "GET /api/queues/detailed lists queues with all their fields"},
	{"direct_exchange_routing_v2", "Direct exchanges route with an index"},
	{"drop_unroutable_metric", "Statistics count unroutable messages that were dropped"},
	{"empty_basic_get_metric", "Statistics count gets from an empty queue"},
	{"feature_flags_v2", "All nodes agree on the enabled features"},
	{"implicit_default_bindings", "Every queue is bound to the default exchange"},
	{"khepri_db", "Definitions are replicated with Raft"},
	{"listener_records_in_ets", noEffect},
	{"maintenance_mode_status", "Nodes can be drained and revived"},
	{"message_containers", noEffect},
	{"message_containers_deaths_v2", noEffect},
	{"mqtt_v5", "Clients can use MQTT 5"},
	{"quorum_queue", "Queues of type quorum; every queue is replicated with Raft"},
	{"quorum_queue_non_voters", "A new node votes once it has caught up"},
	{"rabbit_mqtt_qos0_queue", noEffect},
	{"restart_streams", noEffect},
	{"stream_filtering", "Consumers of a stream can select messages with x-stream-filter"},
	{"stream_queue", "Queues of type stream, from feature level 7"},
	{"stream_sac_coordinator_unblock_group", noEffect},
	{"stream_single_active_consumer", "Consumers of the stream protocol can form groups with one active member"},
	{"stream_update_config_command", "A stream's retention can be changed by a policy"},
	{"tracking_records_in_ets", noEffect},
	{"user_limits", "Limits on the connections and channels of a user"},
	{"virtual_host_metadata", "Descriptions, tags and default queue types of virtual hosts"},
}

func (c *call) featureFlags() error {
	items := make([]object, len(featureFlags))
	for i, f := range featureFlags {
		items[i] = object{"name": f.name, "desc": f.description, "doc_url": "", "state": "enabled",
			"stability": "required", "provided_by": "warren"}
	}
	return c.list(items)
}

func (c *call) enableFeatureFlag() error {
	if !slices.ContainsFunc(featureFlags, func(f featureFlag) bool { return f.name == c.args[0] }) {
		return badRequest("unsupported feature flag %.60q; GET /api/feature-flags lists Warren's", c.args[0])
	}
	return c.done(http.StatusNoContent)
}

// none lists objects of a kind that Warren does not have.
func (c *call) none() error { return c.list(nil) }

// loginSettings tells a web UI that there is no interactive OAuth 2 login.
func (c *call) loginSettings() error { return c.ok(object{"oauth_enabled": false}) }

// hashPassword responds with the kind of hash that a user without hashing_algorithm has. Unlike
// Argon2id, it is too cheap to need a limit.
func (c *call) hashPassword() error {
	var salt [4]byte
	_, _ = rand.Read(salt[:]) // never fails
	c.w.Header().Set("Cache-Control", "no-store")
	return c.ok(object{"ok": password.ForRabbitMQ(salt, c.args[0]).Text})
}

var passwordPath = regexp.MustCompile(`(?i)^(/+api)+/+auth/+hash.?password`)

// loggedPath returns the request's path without a password, even if the path matches no route.
func (c *call) loggedPath() string {
	if passwordPath.MatchString(c.r.URL.Path) {
		return "/api/auth/hash_password/(hidden)"
	}
	return c.r.URL.EscapedPath()
}

func (c *call) version() error { return c.ok(compatibleVersion) }

// rebalance has nothing to move, since one node leads all queues.
func (c *call) rebalance() error { return c.done(http.StatusNoContent) }

// startVhost has nothing to start, since a vhost runs wherever a node does.
func (c *call) startVhost() error {
	if _, err := c.lookupVhost(c.args[0]); err != nil {
		return err
	}
	m, err := c.lookupMember(c.args[1])
	if err != nil {
		return err
	}
	if !m.running() {
		return badRequest("node %s is not running; start it", c.args[1])
	}
	return c.done(http.StatusNoContent)
}

// detailedQueues lists all queues, unless the user can see a vhost with the name "detailed".
func (c *call) detailedQueues() error {
	c.args = []string{"detailed"}
	if _, visible := c.inspection.Vhost(c.args[0]); !visible {
		return c.queues()
	}
	if err := c.permitContents(); err != nil {
		return err
	}
	return c.vhostQueues()
}

// queueAction accepts the actions that control the mirrors of a queue. Raft keeps all replicas
// synchronized without them.
func (c *call) queueAction() error {
	if _, _, err := c.lookupQueue(); err != nil {
		return err
	}
	b, err := c.body()
	if err != nil {
		return err
	}
	action, err := b.keyword("action", "")
	if err != nil {
		return err
	}
	if action != "sync" && action != "cancel_sync" {
		return badRequest("action must be sync or cancel_sync, not %.40q", action)
	}
	return c.done(http.StatusNoContent)
}

// adminScriptPath is where RabbitMQ serves rabbitmqadmin, without a login.
const adminScriptPath = "/cli/rabbitmqadmin"

// adminScript is a Python program, because installers run what they download from adminScriptPath.
const adminScript = `#!/usr/bin/env python3
raise SystemExit("""\
Warren does not include this script, but works with it. Install it from the RabbitMQ project or
from your distribution, or make a link named rabbitmqadmin to the warren binary.""")
`

func serveAdminScript(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, adminScript) // fails only if the client has disconnected
}
