package ldap

import (
	"context"
	"errors"
	"slices"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"
)

// Findings has the fields of server.LDAPFindings, which describes them.
type Findings struct{ Missing, Unchecked []string }

// Check binds to a server, and reads the entries that the settings name. If users search as themselves,
// it reads anonymously, so an entry that it cannot see is a finding and not an error.
func (c *Client) Check(ctx context.Context) (f Findings, err error) {
	s := c.settings
	err = c.ask(ctx, ctx, func(l lookup) (err error) {
		if s.readsAsUser() {
			f = readAnonymously(l.conn, s.entries())
			return ping(l.conn)
		}
		err = l.bindReader()
		for _, dn := range s.entries() {
			if err == nil {
				_, err = read(l.conn, dn, noAttributes)
			}
		}
		return err
	})
	return f, err
}

func readAnonymously(conn *goldap.Conn, entries []string) (f Findings) {
	for _, dn := range entries {
		found, err := search(conn, dn, goldap.ScopeBaseObject, anyEntry, 1, noAttributes)
		if e, ok := errors.AsType[*goldap.Error](err); ok && e.ResultCode == goldap.LDAPResultNoSuchObject && e.MatchedDN != "" {
			f.Missing = append(f.Missing, dn)
		} else if len(found) == 0 {
			f.Unchecked = append(f.Unchecked, dn)
		}
	}
	return f
}

// entries returns the DNs of the bases, of the groups, and of the fixed part of UserDN.
func (s *settings) entries() []string {
	entries := []string{s.UserBase, s.GroupBase}
	if dn, err := parseDN(s.UserDN); err == nil {
		for strings.Contains(dn.String(), userVariable) {
			dn.RDNs = dn.RDNs[1:]
		}
		entries = append(entries, dn.String())
	}
	for _, g := range s.grants {
		if g.group != nil {
			entries = append(entries, g.group.String())
		}
	}
	slices.Sort(entries)
	return slices.DeleteFunc(slices.Compact(entries), func(dn string) bool { return dn == "" })
}

// Explain looks a user up as a login would, without the cache. It checks the password unless that is "".
// The scopes are written as rights.
func (c *Client) Explain(ctx context.Context, name, password string) (e Entry, err error) {
	if password == "" && c.settings.readsAsUser() {
		return e, errors.New("without a service account, the lookup needs the user's password")
	}
	err = c.ask(ctx, ctx, func(l lookup) (err error) {
		e, err = l.run(name, password, true)
		return err
	})
	for i, scope := range e.Scopes {
		e.Scopes[i] = formatRight(scope, e.Name)
	}
	return e, err
}
