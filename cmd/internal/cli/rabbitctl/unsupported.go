package rabbitctl

import (
	"path"
	"slices"
	"strings"
)

// alternatives has the patterns of RabbitMQ's other commands, and what to do instead.
var alternatives = [][2]string{
	{"eval eval_file exec remote_shell observer erlang_* runtime_* force_gc maybe_stuck hipe_compile",
		"Warren does not run Erlang; use the other commands, such as authenticate_user, or the management API"},
	{"force_boot", "start a majority of the nodes; if they are lost, use warren recover"},
	{"*cluster* *peers", "list the nodes in rabbitmq.conf, and use cluster_status and forget_cluster_node"},
	{"suspend_listeners resume_listeners", "use rabbitmq-upgrade drain and revive"},
	{"environment os_env", "warren convert-config prints the settings"},
	{"rotate_logs log_*", "Warren logs to standard output; use the logs of the container or of the service"},
	{"*shovel*", "use shovel_status, list_parameters and clear_parameter"},
	{"*federation*", "use warren federation"},
	{"*mqtt*", "use list_connections, or warren mqtt"},
	{"*stomp*", "use list_connections"},
	{"*super_stream", "create and delete super streams with a client of the stream protocol"},
	{"list_stream_tracking reset_offset", "use warren cursors with --offsets or --publishers"},
	{"list_stream_*", "use list_stream_connections and list_consumers"},
	{"*sync_queue restart_vhost", "Warren has no mirrors or queue processes; remove the command"},
	{"encode decode *crypt*", "pass secrets in environment variables, and write $(NAME) in rabbitmq.conf"},
	{"report memory_breakdown certificates tls_versions cipher_suites check_*", "use status, or warren doctor"},
}

func (c *call) unsupported() error {
	program, name := c.program, c.command
	advice := "see " + program + " help, and warren --help for Warren's own commands"
	for _, a := range slices.Backward(alternatives) {
		for pattern := range strings.FieldsSeq(a[0]) {
			if ok, _ := path.Match(pattern, name); ok {
				advice = a[1]
			}
		}
	}
	return failure{exitUsage, "Command '" + name + "' not found.\nWarren's " + program + " does not have it: " + advice + "."}
}
