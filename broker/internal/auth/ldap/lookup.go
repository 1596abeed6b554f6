package ldap

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"
)

const (
	// maxGroups limits a user's groups, including nested ones, and so the searches of a login.
	maxGroups = 1024

	memberOf     = "memberOf"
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
// previous user does not matter.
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
		return Entry{}, fmt.Errorf("%q has no usable attribute %s; check --ldap-name-attribute", found.DN, l.NameAttribute)
	}
	e := Entry{Name: slices.Min(names), DN: found.DN} // the order of values is undefined
	var groups []*goldap.DN
	if withGroups {
		if e.Groups, groups, err = l.groupsOf(e); err != nil {
			return Entry{}, fmt.Errorf("read the groups of %q: %w", e.DN, err)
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
		return l.bindUser(fillDN(l.UserDN, l.name))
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
	if l.UserBase != "" {
		found, err = search(l.conn, l.UserBase, goldap.ScopeWholeSubtree, fillFilter(l.UserFilter, l.name, ""), l.NameAttribute, 2)
	} else {
		found, err = search(l.conn, fillDN(l.UserDN, l.name), goldap.ScopeBaseObject, anyEntry, l.NameAttribute, 1)
		if goldap.IsErrorAnyOf(err, goldap.LDAPResultNoSuchObject, goldap.LDAPResultInvalidDNSyntax) {
			err = nil
		}
	}
	switch {
	case len(found) > 1:
		return nil, fmt.Errorf("%w: several entries match the name", ErrRefused)
	case err != nil:
		return nil, wrap("search for the user", err)
	case len(found) == 0 || found[0].DN == "":
		return nil, fmt.Errorf("%w: no readable entry matches the name", ErrRefused)
	}
	return found[0], nil
}

// groupsOf returns all groups of a user, as text and parsed, or fails.
func (l lookup) groupsOf(user Entry) (texts []string, groups []*goldap.DN, err error) {
	if !l.readsAsUser() {
		if err := l.bindReader(); err != nil {
			return nil, nil, err
		}
	}
	seen := map[string]bool{}
	for members := []string{user.DN}; len(members) > 0; members = members[1:] {
		direct, err := l.directGroups(user.Name, members[0])
		if err != nil {
			return nil, nil, err
		}
		for _, text := range direct {
			group, err := parseDN(text)
			switch {
			case err != nil:
				return nil, nil, err
			case seen[group.String()] || !l.inGroupBase(group):
				continue
			case len(groups) == maxGroups:
				return nil, nil, fmt.Errorf("there are more than %d; narrow --ldap-group-base", maxGroups)
			case l.NestedGroups:
				members = append(members, text)
			}
			seen[group.String()], texts, groups = true, append(texts, text), append(groups, group)
		}
	}
	return texts, groups, nil
}

// directGroups returns the groups that list member, which is the DN of a user or a group.
func (l lookup) directGroups(user, member string) (groups []string, err error) {
	if l.GroupFilter != "" {
		found, err := search(l.conn, l.GroupBase, goldap.ScopeWholeSubtree, fillFilter(l.GroupFilter, user, member), noAttributes, maxGroups+1)
		for _, e := range found {
			groups = append(groups, e.DN)
		}
		return groups, wrap("search --ldap-group-base", err)
	}
	e, err := read(l.conn, member, memberOf)
	if err != nil {
		return nil, err
	}
	for _, a := range e.Attributes {
		if strings.Contains(strings.ToLower(a.Name), ";range=") { // Active Directory's mark of a partial list
			return nil, errors.New("the server truncates memberOf; set --ldap-group-filter")
		}
	}
	return e.GetEqualFoldAttributeValues(memberOf), nil
}

// search returns up to limit entries, also with an error. It ignores references to other servers, which
// Active Directory adds to every search of a domain.
func search(conn *goldap.Conn, base string, scope int, filter, attribute string, limit int) ([]*goldap.Entry, error) {
	result, err := conn.Search(&goldap.SearchRequest{BaseDN: base, Scope: scope, Filter: filter,
		Attributes: []string{attribute}, SizeLimit: limit, EnforceSizeLimit: true})
	if result == nil {
		return nil, err
	}
	return result.Entries, err
}

// read returns an entry that must exist.
func read(conn *goldap.Conn, dn, attribute string) (*goldap.Entry, error) {
	found, err := search(conn, dn, goldap.ScopeBaseObject, anyEntry, attribute, 1)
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
