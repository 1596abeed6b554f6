package rabbitctl

import (
	"net/http"
	"strings"
)

func vhostCommands() []command {
	const settings = " [--description=TEXT] [--tags=LIST] [--default-queue-type=TYPE]"
	protect := func(method string) func(*call) error {
		return func(c *call) error {
			return ifMissing(c.send(method, nil, "vhosts", c.args[0], "deletion", "protection"), noVhost(exitData, c.args[0]))
		}
	}
	return []command{
		{"add_vhost VHOST" + settings, `Adding vhost "{0}" ...`, exclusiveNode, func(c *call) error {
			return c.changeVhost(c.args[0], true, object{})
		}},
		{"update_vhost_metadata VHOST" + settings, `Updating metadata of vhost "{0}" ...`, exclusiveNode, func(c *call) error {
			return c.changeVhost(c.args[0], false, object{})
		}},
		{"set_vhost_tags VHOST [TAG...]", `Setting tags for virtual host "{0}" ...`, exclusiveNode, func(c *call) error {
			return c.changeVhost(c.args[0], false, object{"tags": encode(c.args[1:])})
		}},
		{"delete_vhost VHOST", `Deleting vhost "{0}" ...`, exclusiveNode, func(c *call) error {
			return ifMissing(c.delete("vhosts", c.args[0]), noVhost(exitData, c.args[0]))
		}},
		{"enable_vhost_protection_from_deletion VHOST", `Protecting virtual host "{0}" from deletion ...`, readyNode, protect(http.MethodPost)},
		{"disable_vhost_protection_from_deletion VHOST", `Allowing the deletion of virtual host "{0}" ...`, readyNode, protect(http.MethodDelete)},
		{"trace_on", `Starting tracing for vhost "{vhost}" ...`, exclusiveNode, func(c *call) error {
			c.warn("the tracing flag has no effect; follow messages with warren trace")
			return c.changeVhost(c.vhost(), false, object{"tracing": encode(true)})
		}},
		{"trace_off", `Stopping tracing for vhost "{vhost}" ...`, exclusiveNode, func(c *call) error {
			return c.changeVhost(c.vhost(), false, object{"tracing": encode(false)})
		}},
	}
}

// changeVhost applies the flags and the fields of change, and keeps the other settings.
func (c *call) changeVhost(name string, create bool, change object) error {
	current, err := get[object](c, "vhosts", name)
	if create {
		err = ifMissing(err, nil)
	}
	if err != nil {
		return ifMissing(err, noVhost(exitData, name))
	}
	for _, field := range []string{"description", "tags", "default_queue_type"} {
		if flag := strings.ReplaceAll(field, "_", "-"); c.has(flag) {
			change[field] = encode(c.flags[flag])
		} else if change[field] == nil && current[field] != nil {
			change[field] = current[field]
		}
	}
	return c.put(change, "vhosts", name)
}
