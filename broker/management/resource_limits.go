package management

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

// limitValues maps the name of each limit that is set to its value.
func limitValues(l fsm.Limits) object {
	values := object{}
	for name, n := range l.All {
		values[name] = n
	}
	return values
}

// limitsObject returns the limits that are set as a JSON object, or nil if there are none.
func limitsObject(of, name string, l fsm.Limits) object {
	value := limitValues(l)
	if len(value) == 0 {
		return nil
	}
	return object{of: name, "value": value}
}

func (c *call) listVhostLimits(vhosts ...fsm.VhostInfo) error {
	items := []object{}
	for _, v := range vhosts {
		if o := limitsObject("vhost", v.Name, c.inspection.VhostLimits(v)); o != nil {
			items = append(items, o)
		}
	}
	return c.list(items, "vhost")
}

func (c *call) vhostLimits() error { return c.listVhostLimits(c.inspection.Vhosts()...) }

func (c *call) oneVhostLimits() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	return c.listVhostLimits(v)
}

func (c *call) listUserLimits(users ...string) error {
	items := []object{}
	for _, user := range users {
		if o := limitsObject("user", user, c.inspection.UserLimits(user)); o != nil {
			items = append(items, o)
		}
	}
	return c.list(items, "user")
}

func (c *call) userLimits() error { return c.listUserLimits(c.inspection.LimitedUsers()...) }

func (c *call) oneUserLimits() error { return c.listUserLimits(c.args[0]) }

// limitValue reads a limit's value from the request body. As in RabbitMQ, a negative value means
// unlimited.
func (c *call) limitValue() (int64, error) {
	b, err := c.body()
	if err != nil {
		return 0, err
	}
	if b["value"] == nil {
		return 0, badRequest("key_missing: value")
	}
	return b.integer("value")
}

func (c *call) setLimit(vhost string, limit fsm.PutLimit) error {
	return c.withSession(vhost, func(s *broker.Session) error {
		if err := s.PutLimit(c.ctx, limit); err != nil {
			return err
		}
		return c.done(http.StatusNoContent)
	})
}

func (c *call) putVhostLimit() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	n, err := c.limitValue()
	if err != nil {
		return err
	}
	return c.setLimit(v.Name, fsm.PutLimit{Name: c.args[1], Value: n})
}

func (c *call) deleteVhostLimit() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	c.warnIfUnset(c.inspection.VhostLimits(v), c.args[1])
	return c.setLimit(v.Name, fsm.PutLimit{Name: c.args[1], Value: -1})
}

// replaceVhostLimits sets the limits in values and removes the vhost's others. It changes nothing if
// one is invalid.
func (c *call) replaceVhostLimits(v fsm.VhostInfo, values body) error {
	wanted := map[string]int64{}
	for _, name := range fsm.VhostLimitNames(c.Broker.FeatureLevel()) {
		wanted[name] = -1
	}
	names := slices.Sorted(maps.Keys(wanted))
	for name, value := range values {
		n, err := values.integer(name)
		switch {
		case !slices.Contains(names, name):
			return badRequest("unknown limit %.60q: at feature level %d, a virtual host has %s", name,
				c.Broker.FeatureLevel(), strings.Join(names, ", "))
		case err != nil:
			return err
		case value == nil, n == 0 && name == "max-publish-rate":
			return badRequest("%s needs a positive value, or -1 for no limit", name)
		}
		wanted[name] = max(n, -1)
	}
	current := maps.Collect(c.inspection.VhostLimits(v).All)
	return c.withSession(v.Name, func(s *broker.Session) error {
		for _, name := range names {
			if _, isSet := current[name]; !isSet && wanted[name] < 0 {
				continue
			}
			if err := s.PutLimit(c.ctx, fsm.PutLimit{Name: name, Value: wanted[name]}); err != nil {
				return err
			}
		}
		return nil
	})
}

func (c *call) putUserLimit() error {
	n, err := c.limitValue()
	if err != nil {
		return err
	}
	return c.setLimit("", fsm.PutLimit{User: c.args[0], Name: c.args[1], Value: n})
}

func (c *call) deleteUserLimit() error {
	c.warnIfUnset(c.inspection.UserLimits(c.args[0]), c.args[1])
	return c.setLimit("", fsm.PutLimit{User: c.args[0], Name: c.args[1], Value: -1})
}

// visibleAlarm returns an alarm's reason, with the vhost that it names only for a monitoring user.
func (c *call) visibleAlarm(reason string) string {
	if c.user.Is(auth.Monitoring) {
		return reason
	}
	return flow.WithoutHolding(reason)
}
