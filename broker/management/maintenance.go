package management

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
)

const drainPattern, revivePattern = "nodes/{node}/drain", "nodes/{node}/revive"

// changeNode is for routes that act on the node that received the request. The broker checks the tag
// again on a current state.
var changeNode = requirement{role: auth.Administrator, leaderless: true, timeout: time.Minute}

// isNodeChange reports whether a path belongs to a route that needs changeNode.
func isNodeChange(escapedPath string) bool {
	path, isAPI := strings.CutPrefix(escapedPath, "/api/")
	segments := strings.SplitN(strings.TrimSuffix(path, "/"), "/", 4)
	_, drains := match(drainPattern, segments)
	_, revives := match(revivePattern, segments)
	return isAPI && (drains || revives)
}

func (c *call) drainNode() error { return c.changeOwnNode("node.drain", c.Node.Drain) }

func (c *call) reviveNode() error {
	return c.changeOwnNode("node.revive", func(context.Context) error { return c.Node.Revive() })
}

// changeOwnNode calls change if the path names this node. A load balancer may have chosen another one.
func (c *call) changeOwnNode(action string, change func(context.Context) error) error {
	if id, name := c.nodeID(), c.args[0]; name != id && !c.isNameOf(id, name) {
		return &httpError{http.StatusMisdirectedRequest, errorBody{"misdirected_request",
			fmt.Sprintf("this is node %s; send the request to the HTTP port of %.80q", id, name)}}
	}
	err := c.Broker.ChangeNodeAs(c.ctx, c.identity, c.client(), action, func() error {
		if err := change(c.ctx); err != nil {
			return &httpError{http.StatusConflict, errorBody{"conflict", err.Error()}}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.done(http.StatusNoContent)
}
