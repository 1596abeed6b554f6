package rabbitctl

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"
)

var errNoParameter = failure{exitUnavailable, "Parameter does not exist"}

// The banners leave out the values of parameters, which can hold passwords.
func parameterCommands() []command {
	const policy = " NAME PATTERN DEFINITION [--priority=N] [--apply-to=KIND]"
	scoped := func(run func(*call) error) func(*call) error { return inVhost(exitUnavailable, run) }
	clearPolicy := func(kind string) func(*call) error {
		return func(c *call) error { return c.clearParameter(kind, c.vhost(), c.args[0]) }
	}
	return []command{
		{"set_policy" + policy, `Setting policy "{0}" for pattern "{1}" for vhost "{vhost}" ...`, readyNode, scoped(setPolicy("policies"))},
		{"clear_policy NAME", `Clearing policy "{0}" on vhost "{vhost}" ...`, readyNode, clearPolicy("policies")},
		{"set_operator_policy" + policy, `Setting operator policy override "{0}" for pattern "{1}" for vhost "{vhost}" ...`, readyNode,
			scoped(setPolicy("operator-policies"))},
		{"clear_operator_policy NAME", `Clearing operator policy "{0}" on vhost "{vhost}" ...`, readyNode, clearPolicy("operator-policies")},
		{"set_parameter COMPONENT NAME VALUE", `Setting runtime parameter "{1}" for component "{0}" in vhost "{vhost}" ...`, readyNode,
			scoped(func(c *call) error { return c.setParameter(c.args[2], "parameters", c.args[0], c.vhost(), c.args[1]) })},
		{"clear_parameter COMPONENT NAME", `Clearing runtime parameter "{1}" for component "{0}" on vhost "{vhost}" ...`, readyNode,
			func(c *call) error { return c.clearParameter("parameters", c.args[0], c.vhost(), c.args[1]) }},
		{"set_global_parameter NAME VALUE", `Setting global runtime parameter "{0}" ...`, readyNode,
			func(c *call) error { return c.setParameter(c.args[1], "global-parameters", c.args[0]) }},
		{"clear_global_parameter NAME", `Clearing global runtime parameter "{0}" ...`, readyNode,
			func(c *call) error { return c.clearParameter("global-parameters", c.args[0]) }},
		{"set_cluster_name NAME", "Setting cluster name to {0} ...", readyNode,
			func(c *call) error { return c.put(object{"name": encode(c.args[0])}, "cluster-name") }},

		{"set_vhost_limits DEFINITION", `Setting vhost limits to "{0}" for vhost "{vhost}" ...`, exclusiveNode,
			scoped(func(c *call) error { return c.setLimits("vhost", c.vhost(), c.args[0], true) })},
		{"clear_vhost_limits", `Clearing vhost "{vhost}" limits ...`, exclusiveNode,
			scoped(func(c *call) error { return c.setLimits("vhost", c.vhost(), "{}", true) })},
		{"list_vhost_limits [--global]", "Listing limits ...", readyNode, func(c *call) error { return c.listLimits("vhost", c.vhost()) }},
		{"set_user_limits USER DEFINITION", `Setting user limits to "{1}" for user "{0}" ...`, exclusiveNode,
			forUser(func(c *call) error { return c.setLimits("user", c.args[0], c.args[1], false) })},
		{"clear_user_limits USER LIMIT|all", `Clearing limit "{1}" for user "{0}" ...`, exclusiveNode, forUser(func(c *call) error {
			if c.args[1] == "all" {
				return c.setLimits("user", c.args[0], "{}", true)
			}
			return ifMissing(c.delete("user-limits", c.args[0], c.args[1]), nil)
		})},
		{"list_user_limits [--user=USER] [--global]", "Listing limits ...", readyNode,
			func(c *call) error { return c.listLimits("user", cmp.Or(c.flags["user"], "guest")) }},
	}
}

func setPolicy(kind string) func(*call) error {
	return func(c *call) error {
		priority, err := strconv.Atoi(cmp.Or(c.flags["priority"], "0"))
		if err != nil {
			return failure{exitUsage, "--priority must be a whole number"}
		}
		definition, err := parseJSON[json.RawMessage](c.args[2])
		if err != nil {
			return err
		}
		return c.put(object{"pattern": encode(c.args[1]), "definition": definition, "priority": encode(priority),
			"apply-to": encode(cmp.Or(c.flags["apply-to"], "all"))}, kind, c.vhost(), c.args[0])
	}
}

func (c *call) setParameter(text string, segments ...string) error {
	value, err := parseJSON[json.RawMessage](text)
	if err != nil {
		return err
	}
	return c.put(object{"value": value}, segments...)
}

func (c *call) clearParameter(segments ...string) error {
	return ifMissing(c.delete(segments...), errNoParameter)
}

// limits returns the limits of a vhost or user, as kind says.
func (c *call) limits(kind, name string) (object, error) {
	rows, err := get[[]object](c, kind+"-limits", name)
	if len(rows) == 0 {
		return object{}, ifMissing(err, errors.New(kind+" '"+name+"' does not exist"))
	}
	return rows[0].child("value"), err
}

// setLimits sets the limits in a JSON object. With replace, it then removes all others.
func (c *call) setLimits(kind, name, text string, replace bool) error {
	wanted, err := parseJSON[map[string]int64](text)
	if err != nil {
		return err
	}
	for _, limit := range slices.Sorted(maps.Keys(wanted)) {
		if err := c.put(object{"value": encode(wanted[limit])}, kind+"-limits", name, limit); err != nil {
			return err
		}
	}
	current, err := c.limits(kind, name)
	for limit := range current {
		if _, kept := wanted[limit]; replace && !kept {
			err = cmp.Or(err, c.delete(kind+"-limits", name, limit))
		}
	}
	return err
}

func (c *call) listLimits(kind, name string) error {
	if c.has("global") {
		return listing{path: kind + "-limits", columns: kind + " limits=value", adapt: asText("value")}.run(c)
	}
	limits, err := c.limits(kind, name)
	if err != nil {
		return err
	} else if len(limits) == 0 && !c.isJSON() && kind == "vhost" { // RabbitMQ prints {} for a user
		c.line("")
	} else {
		c.printJSON(limits)
	}
	return nil
}
