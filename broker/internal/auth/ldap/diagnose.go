package ldap

import (
	"context"
	"errors"

	goldap "github.com/go-ldap/ldap/v3"
)

// Check connects to a server. Unless that needs a user's password, it also binds, and reads the bases
// and the groups that the settings name.
func (c *Client) Check(ctx context.Context) error {
	s := c.settings
	if s.readsAsUser() {
		return c.ask(ctx, ping)
	}
	entries := []string{s.UserBase, s.GroupBase}
	for _, g := range s.grants {
		if g.group != nil {
			entries = append(entries, g.group.String())
		}
	}
	return c.ask(ctx, func(conn *goldap.Conn) error {
		err := lookup{settings: s, conn: conn}.bindReader()
		for _, dn := range entries {
			if err == nil && dn != "" {
				_, err = read(conn, dn, noAttributes)
			}
		}
		return err
	})
}

// Explain looks a user up as a login would, without the cache. It checks the password unless that is "".
func (c *Client) Explain(ctx context.Context, name, password string) (e Entry, err error) {
	if password == "" && c.settings.readsAsUser() {
		return e, errors.New("without a service account, the lookup needs the user's password")
	}
	err = c.ask(ctx, func(conn *goldap.Conn) (err error) {
		e, err = lookup{c.settings, conn, name, password}.run(true)
		return err
	})
	return e, err
}
