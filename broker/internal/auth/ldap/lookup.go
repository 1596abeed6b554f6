package ldap

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"
)

const (
	noAttributes = "1.1"
	anyEntry     = "(objectClass=*)"
)

// Entry is what the directory says about a user.
type Entry struct {
	Name, DN       string
	Groups, Scopes []string
}

// lookup holds the requests for one user on one connection.
type lookup struct {
	*settings
	conn           *goldap.Conn
	bindService    func() error
	name, password string // as the client gave them; only Explain may omit the password
}

// run checks the password and reads the user's entry. It begins with a bind, so the connection's
// previous user does not matter. If it fails after the password was accepted, the entry has its DN.
func (l lookup) run(name, password string, withGroups bool) (Entry, error) {
	l.name, l.password = name, password
	if err := l.bindReader(); err != nil {
		return Entry{}, err
	}
	found, err := l.findUser()
	if err != nil {
		return Entry{}, err
	}
	// After a bind by pattern, a search could still have found another user's entry.
	if proved := l.readsAsUser() && l.UserBase == ""; !proved && l.password != "" {
		if err := l.bindUser(found.DN); err != nil {
			return Entry{}, err
		}
	}
	names := found.GetEqualFoldAttributeValues(l.NameAttribute)
	if len(names) == 0 || !validName(slices.Min(names)) {
		return Entry{DN: found.DN}, fmt.Errorf("%q has no usable attribute %s; check --ldap-name-attribute", found.DN, l.NameAttribute)
	}
	e := Entry{Name: slices.Min(names), DN: found.DN} // the order of values is undefined
	var groups []*goldap.DN
	if withGroups {
		if e.Groups, groups, err = l.groupsOf(e.Name, found); err != nil {
			return e, fmt.Errorf("read the groups of %q: %w", e.DN, err)
		}
	}
	e.Scopes = l.scopesOf(groups)
	return e, nil
}

// readsAsUser reports whether searches need the user's password.
func (s *settings) readsAsUser() bool { return s.BindDN == "" && s.UserDN != "" }

// bindReader binds as the account that searches.
func (l lookup) bindReader() error {
	switch {
	case l.readsAsUser():
		return l.bindUser(l.bindName(l.name))
	case l.BindDN == "":
		return wrap("bind anonymously", l.conn.UnauthenticatedBind(""))
	}
	return l.bindService()
}

func (l lookup) bindUser(dn string) error {
	err := l.conn.Bind(dn, l.password)
	// Directories differ in their codes for unknown, locked and disabled accounts.
	if goldap.IsErrorAnyOf(err, goldap.LDAPResultInvalidCredentials, goldap.LDAPResultNoSuchObject,
		goldap.LDAPResultInvalidDNSyntax, goldap.LDAPResultInappropriateAuthentication,
		goldap.LDAPResultConstraintViolation, goldap.LDAPResultUnwillingToPerform) {
		return fmt.Errorf("%w: %w", ErrRefused, wrap("bind", err))
	}
	return wrap("bind as the user", err)
}

func (l lookup) findUser() (_ *goldap.Entry, err error) {
	var found []*goldap.Entry
	attributes := []string{l.NameAttribute, objectSID, primaryGroupID}
	if l.UserBase != "" {
		// As in Active Directory, a userPrincipalName takes precedence over another user's account name.
		for _, name := range slices.Compact([]string{l.name, l.withoutDomain(l.name)}) {
			found, err = search(l.conn, l.UserBase, goldap.ScopeWholeSubtree, fillFilter(l.UserFilter, name, ""), 2, attributes...)
			if err != nil || len(found) > 0 {
				break
			}
		}
	} else {
		found, err = search(l.conn, l.bindName(l.name), goldap.ScopeBaseObject, anyEntry, 1, attributes...)
		if goldap.IsErrorAnyOf(err, goldap.LDAPResultNoSuchObject, goldap.LDAPResultInvalidDNSyntax) {
			err = nil
		}
	}
	switch {
	case len(found) > 1:
		return nil, fmt.Errorf("%w: several entries match the name", ErrRefused)
	case err != nil:
		return nil, wrap("search for the user", err)
	case len(found) == 0 && l.UserBase != "":
		return nil, fmt.Errorf("%w: no readable entry matches the name with --ldap-user-filter %s", ErrRefused, l.UserFilter)
	case len(found) == 0 || found[0].DN == "":
		return nil, fmt.Errorf("%w: no readable entry matches the name", ErrRefused)
	}
	return found[0], nil
}

// search returns up to limit entries, also with an error. It ignores references to other servers, which
// Active Directory adds to every search of a domain.
func search(conn *goldap.Conn, base string, scope int, filter string, limit int, attributes ...string) ([]*goldap.Entry, error) {
	result, err := conn.Search(&goldap.SearchRequest{BaseDN: base, Scope: scope, Filter: filter,
		Attributes: attributes, SizeLimit: limit, EnforceSizeLimit: true})
	if result == nil {
		return nil, err
	}
	return result.Entries, err
}

// read returns an entry that must exist.
func read(conn *goldap.Conn, dn, attribute string) (*goldap.Entry, error) {
	found, err := search(conn, dn, goldap.ScopeBaseObject, anyEntry, 1, attribute)
	if err == nil && len(found) == 0 {
		err = errors.New("the entry is not readable")
	}
	if err != nil {
		return nil, wrap(fmt.Sprintf("read %q", dn), err)
	}
	return found[0], nil
}

// wrap names the step that has failed, if it has. Servers often leave a result's message empty.
func wrap(step string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %s", step, strings.TrimSuffix(err.Error(), ": "))
}
