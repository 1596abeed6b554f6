package cli

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// maxCommandWords is the number of arguments in the longest command name.
const maxCommandWords = 3

// otherNames lists, by command, the names in RabbitMQ's tools and elsewhere that have other words.
var otherNames = map[string]string{
	"cluster status":              "status overview show_overview info nodes list_nodes cluster_nodes quorum_status alarms list_feature_flags",
	"cluster remove":              "forget_cluster_node remove_node",
	"cluster transfer-leader":     "rebalance",
	"health":                      "ping await_startup await_online_nodes node_health_check health_check healthcheck is_running check_running check_port_connectivity check_alarms check_local_alarms",
	"doctor":                      "report diagnostics environment",
	"serve":                       "start start_app run server",
	"serve --join":                "join join_cluster",
	"serve --memory":              "set_vm_memory_high_watermark",
	"serve --log-level":           "set_log_level",
	"serve --help":                "set_disk_free_limit config",
	"recover":                     "force_boot",
	"version":                     "server_version",
	"publish":                     "send produce",
	"consume":                     "receive subscribe",
	"purge":                       "purge_queue",
	"pause":                       "pause_queue suspend",
	"resume":                      "resume_queue unpause",
	"bind":                        "add_binding",
	"unbind":                      "delete_binding",
	"list queues":                 "list_streams",
	"delete queue":                "delete_stream",
	"set user":                    "change_password set_user_tags passwd",
	"set user --no-password":      "clear_password",
	"set permission":              "set_permissions_globally grant",
	"list permissions":            "list_user_permissions",
	"list topic-permissions":      "list_user_topic_permissions",
	"set vhost":                   "update_vhost_metadata set_vhost_tags",
	"set policy --operator":       "set_operator_policy",
	"delete policy --operator":    "clear_operator_policy",
	"list policies --operator":    "list_operator_policies",
	"set limit":                   "set_vhost_limits",
	"delete limit":                "clear_vhost_limits",
	"set limit --for-user":        "set_user_limits",
	"delete limit --for-user":     "clear_user_limits",
	"list limits":                 "list_vhost_limits list_user_limits",
	"shovels list":                "shovel_status list_parameters",
	"shovels set":                 "set_parameter",
	"shovels delete":              "clear_parameter",
	"federation links":            "federation_status list_federation_links list_links",
	"federation restart":          "restart_federation_link",
	"federation upstreams list":   "list_upstreams list_parameters",
	"federation upstreams set":    "set_upstream set_parameter",
	"federation upstreams delete": "delete_upstream clear_parameter",
}

// withoutCommand lists the names of tasks that have no command, by what to do instead.
var withoutCommand = map[string]string{
	"send SIGTERM to stop a node":                           "stop stop_app shutdown",
	"see docs/operate/operating-nodes.md to replace a node": "reset force_reset",
	"use the console or DELETE /api/connections/NAME":       "close_connection close_all_connections close_all_user_connections",
	"use PUT /api/cluster-name":                             "set_cluster_name",
	"use /api/global-parameters":                            "set_global_parameter clear_global_parameter list_global_parameters",
	"use GET /api/whoami":                                   "authenticate_user",
	"use GET /api/auth/hash_password/PASSWORD":              "hash_password",
	"features need no plugin or flag":                       "enable plugins list_plugins enable_feature_flag",
}

var synonyms = map[string]string{
	"add": "set", "create": "set", "declare": "set", "update": "set", "change": "set", "put": "set", "new": "set",
	"clear": "delete", "remove": "delete", "rm": "delete", "del": "delete", "close": "delete",
	"ls": "list", "show": "list", "policies": "policy",
}

// keywords returns the words of a command's name, sorted, in the singular and without synonyms.
func keywords(name string) []string {
	words := strings.Fields(strings.NewReplacer("_", " ", "-", " ").Replace(strings.ToLower(name)))
	for i, word := range words {
		if words[i] = synonyms[word]; words[i] == "" {
			words[i] = strings.TrimSuffix(word, "s")
		}
	}
	slices.Sort(words)
	return words
}

// adviseCommand says what to use in place of a command that does not exist, or returns "".
func adviseCommand(failed *kong.ParseError) string {
	args, known := failed.Context.Args, 0
	if selected := failed.Context.Selected(); selected != nil {
		if known = selected.Depth() + 1; selected.Leaf() {
			return ""
		}
	} else if i := slices.IndexFunc(args, func(arg string) bool { return strings.Contains(arg, "_") }); i > 0 && beforeFlags(args) == nil {
		args = args[i:] // rabbitmqctl takes flags before the command
	}
	words := beforeFlags(args)
	if len(words) <= known {
		return ""
	}
	parser, err := newParser(Streams{}) // the one that failed may have only one command
	if err != nil {
		return ""
	}
	own := map[string]string{}
	for _, command := range parser.Model.Leaves(true) {
		own[command.Path()] = strings.ReplaceAll(command.Path(), " ", "_")
	}
	for n := min(len(words), maxCommandWords); n > known; n-- {
		guess := keywords(strings.Join(words[:n], " "))
		same := func(name []string) bool { return slices.Equal(name, guess) }
		if found := append(keysWithName(own, same), keysWithName(otherNames, same)...); len(found) > 0 {
			return didYouMean(found)
		}
		if found := keysWithName(withoutCommand, same); len(found) > 0 {
			return "which is not a command of Warren; " + found[0]
		}
	}
	guess := keywords(strings.Join(words[:known+1], " "))
	return didYouMean(keysWithName(own, func(name []string) bool {
		return len(guess) > known && (hasAllWords(name, guess) || hasAllWords(guess, name))
	}))
}

func hasAllWords(name, words []string) bool {
	return !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(name, word) })
}

// keysWithName returns the keys of a table that have a name whose keywords match.
func keysWithName(table map[string]string, match func([]string) bool) (keys []string) {
	for key, names := range table {
		if slices.ContainsFunc(strings.Fields(names), func(name string) bool { return match(keywords(name)) }) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func didYouMean(commands []string) string {
	if len(commands) == 0 {
		return ""
	}
	return `did you mean "warren ` + strings.Join(commands, `" or "warren `) + `"?`
}
