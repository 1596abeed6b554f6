package management

import (
	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// rights are what a user may do with one queue or exchange, which need not exist.
type rights struct {
	Configure bool `json:"configure"`
	Write     bool `json:"write"`
	Read      bool `json:"read"`
}

// rightsBy returns a handler that reports the permissions that permit grants on the path's object.
func rightsBy(permit func(*broker.Session, auth.Permission, string) error) handler {
	return func(c *call) error {
		v, err := c.lookupVhost(c.args[0])
		if err != nil {
			return err
		}
		var granted rights
		err = c.withSession(v.Name, func(s *broker.Session) error {
			for p, may := range []*bool{auth.Configure: &granted.Configure, auth.Write: &granted.Write, auth.Read: &granted.Read} {
				err := permit(s, auth.Permission(p), c.args[1])
				if *may = err == nil; !*may && broker.AsError(err).Code != fsm.AccessRefused {
					return err
				}
			}
			return nil
		})
		// An administrator sees a vhost without a permission entry, but cannot open a session in it.
		if err != nil && asHTTPError(err).status != errNoTag.status {
			return err
		}
		return c.ok(granted)
	}
}
