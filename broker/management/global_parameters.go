package management

import (
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/parameter"
)

// clusterIDName is the read-only global parameter under which RabbitMQ shows its cluster's ID.
const clusterIDName = "internal_cluster_id"

func (c *call) globalParameterList() []object {
	_, id := c.Broker.Self()
	var items []object
	for _, p := range c.inspection.Parameters() {
		if p.Component == "" && p.Name != clusterIDName {
			items = append(items, object{"name": p.Name, "value": c.listedValue(&p)})
		}
	}
	return append(items, object{"name": clusterIDName, "value": id})
}

func (c *call) globalParameters() error { return c.list(c.globalParameterList()) }

func (c *call) globalParameter() error {
	items := c.globalParameterList()
	at := slices.IndexFunc(items, func(o object) bool { return o["name"] == c.args[0] })
	if at < 0 {
		return errNotFound
	}
	return c.one(items[at])
}

var errClusterID = badRequest("%s cannot be changed; set %s to name the cluster", clusterIDName, parameter.ClusterName)

func (c *call) putGlobalParameter() error {
	value, err := c.parameterValue()
	if err != nil {
		return err
	}
	if c.args[0] == clusterIDName {
		if _, id := c.Broker.Self(); value != id {
			return errClusterID
		}
		return c.put(true)
	}
	return c.storeParameter("", "", c.args[0], value, c.put)
}

func (c *call) deleteGlobalParameter() error {
	if c.args[0] == clusterIDName {
		return errClusterID
	}
	return c.change(func(s *broker.Session) error { return s.DeleteParameter(c.ctx, "", c.args[0], "") })
}

func (c *call) putClusterName() error {
	b, err := c.body()
	if err != nil {
		return err
	}
	if b["name"] == nil {
		return badRequest("key_missing: name")
	}
	return c.storeParameter("", "", parameter.ClusterName, b["name"],
		func(bool) error { return c.done(http.StatusNoContent) })
}
