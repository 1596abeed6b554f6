package management

import (
	"fmt"
	"net/http"
)

// matchAll is the permission pattern of the only user, who is configured at startup and has full
// access.

const matchAll = ".*"

var errNoUsers = &httpError{http.StatusNotImplemented, errorBody{"not_implemented",
	"this version supports only one user, set with --default-user and --default-password; " +
		"other users and permissions are planned for a later version"}}

func (c *call) whoami() error {
	return c.ok(object{"name": c.user, "tags": []string{"administrator"}})
}

func (c *call) userObject() object {
	return object{"name": c.user, "tags": []string{"administrator"}, "limits": object{}}
}

func (c *call) users() error { return c.list([]object{c.userObject()}) }

func (c *call) getUser() error {
	if c.args[0] != c.user {
		return errNotFound
	}
	return c.one(c.userObject())
}

func (c *call) putUser() error { return errNoUsers }

func (c *call) permissionOn(vhost string) object {
	return object{"user": c.user, "vhost": vhost, "configure": matchAll, "write": matchAll, "read": matchAll}
}

func (c *call) permissions() error {
	items := []object{}
	for _, v := range c.inspection.Vhosts() {
		items = append(items, c.permissionOn(v.Name))
	}
	return c.list(items)
}

func (c *call) userPermissions() error {
	if c.args[0] != c.user {
		return errNotFound
	}
	return c.permissions()
}

func (c *call) vhostPermissions() error {
	if _, err := c.lookupVhost(c.args[0]); err != nil {
		return err
	}
	return c.list([]object{c.permissionOn(c.args[0])})
}

func (c *call) permission() error {
	if _, err := c.lookupVhost(c.args[0]); err != nil || c.args[1] != c.user {
		return errNotFound
	}
	return c.one(c.permissionOn(c.args[0]))
}

// putPermission accepts only a request that grants the full access that the user already has. Tools
// often send such a request as a precaution.
func (c *call) putPermission() error {
	if _, err := c.lookupVhost(c.args[0]); err != nil || c.args[1] != c.user {
		return &httpError{http.StatusBadRequest, errorBody{"bad_request", "vhost_or_user_not_found"}}
	}
	b, err := c.body()
	if err != nil {
		return err
	}
	for _, name := range []string{"configure", "write", "read"} {
		if b[name] == nil {
			return badRequest("key missing: %s", name)
		}
		if fmt.Sprint(b[name]) != matchAll {
			return errNoUsers
		}
	}
	return c.done(http.StatusNoContent)
}
