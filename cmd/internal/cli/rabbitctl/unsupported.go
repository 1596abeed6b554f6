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
	{"*cluster* force_boot *peers", "rabbitmq-server runs a single node; run a cluster with warren serve --join, and manage it with warren cluster"},
	{"stop_app suspend_listeners resume_listeners", "use rabbitmqctl stop, and start rabbitmq-server again"},
	{"reset force_reset", "delete the virtual hosts with delete_vhost, or stop the node and remove the data directory that status shows"},
	{"set_vm_memory_high_watermark set_disk_free_limit set_log_level", "change the setting in rabbitmq.conf, and restart the node"},
	{"environment os_env", "warren convert-config prints the settings"},
	{"rotate_logs log_*", "Warren logs to standard output; use the logs of the container or of the service"},
	{"*shovel*", "use list_parameters and clear_parameter, or warren list shovels"},
	{"*federation*", "use warren federation"},
	{"*mqtt*", "use list_connections, or warren mqtt"},
	{"*stomp*", "use list_connections"},
	{"*sync_queue restart_vhost list_unresponsive_queues", "Warren has no mirrors or queue processes; remove the command"},
	{"encode decode *crypt*", "pass secrets in environment variables, and write $(NAME) in rabbitmq.conf"},
	{"report memory_breakdown certificates tls_versions cipher_suites check_*", "use status, or warren doctor"},
}

func unsupported(program, name string) error {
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
