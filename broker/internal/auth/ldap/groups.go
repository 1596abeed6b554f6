package ldap

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	goldap "github.com/go-ldap/ldap/v3"
)

const (
	// maxGroups limits a user's groups, including nested ones, and so the searches of a login.
	maxGroups = 1024
	// maxSearches limits the searches in flight on one connection.
	maxSearches = 16

	memberOf       = "memberOf"
	objectSID      = "objectSid"
	primaryGroupID = "primaryGroupID"
	// inChain is the matching rule with which Active Directory follows nested groups.
	inChain = ":1.2.840.113556.1.4.1941:"
)

// groupsOf returns all groups of a user, as text and parsed, or fails.
func (l lookup) groupsOf(name string, user *goldap.Entry) (texts []string, groups []*goldap.DN, err error) {
	if !l.readsAsUser() {
		if err := l.bindReader(); err != nil {
			return nil, nil, err
		}
	}
	primary, err := l.primaryGroup(user)
	if err != nil {
		return nil, nil, err
	}
	members, seen := []string{user.DN}, map[string]bool{}
	if l.NestedGroups || strings.Contains(l.GroupFilter, inChain) {
		members = append(members, primary...) // which is usually outside the base
	}
	for len(members) > 0 {
		batch := members[:min(len(members), maxSearches)]
		members = members[len(batch):]
		direct, err := l.directGroupsOfAll(name, batch)
		if err != nil {
			return nil, nil, err
		}
		for _, text := range append(direct, primary...) {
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

// primaryGroup returns the DN of a user's primary group in Active Directory, or nothing. Neither
// member nor memberOf lists it. Its SID is the user's, with primaryGroupID as the last four bytes.
func (l lookup) primaryGroup(user *goldap.Entry) ([]string, error) {
	sid := user.GetEqualFoldRawAttributeValue(objectSID)
	id, err := strconv.ParseUint(user.GetEqualFoldAttributeValue(primaryGroupID), 10, 32)
	if err != nil || len(sid) < 4 {
		return nil, nil
	}
	sid = binary.LittleEndian.AppendUint32(slices.Clone(sid[:len(sid)-4]), uint32(id))
	domain, err := parseDN(user.DN)
	if err != nil {
		return nil, err
	}
	for len(domain.RDNs) > 1 && !strings.HasPrefix(domain.String(), "dc=") {
		domain.RDNs = domain.RDNs[1:]
	}
	found, err := search(l.conn, domain.String(), goldap.ScopeWholeSubtree, "("+objectSID+"="+goldap.EscapeFilter(string(sid))+")", 2, noAttributes)
	switch {
	case err == nil && len(found) == 1:
		return []string{found[0].DN}, nil
	case goldap.IsErrorAnyOf(err, goldap.LDAPResultNoSuchObject, goldap.LDAPResultInsufficientAccessRights, goldap.LDAPResultReferral):
		return nil, nil // the searching account sees only a part of the domain
	}
	return nil, wrap("search for the primary group", err)
}

// directGroupsOfAll is directGroups for several members in one round trip.
func (l lookup) directGroupsOfAll(user string, members []string) ([]string, error) {
	groups, failures := make([][]string, len(members)), make([]error, len(members))
	var searches sync.WaitGroup
	for i, member := range members {
		searches.Go(func() { groups[i], failures[i] = l.directGroups(user, member) })
	}
	searches.Wait()
	return slices.Concat(groups...), cmp.Or(failures...)
}

// directGroups returns the groups that list member, which is the DN of a user or a group.
func (l lookup) directGroups(user, member string) (groups []string, err error) {
	if l.GroupFilter != "" {
		found, err := search(l.conn, l.GroupBase, goldap.ScopeWholeSubtree, fillFilter(l.GroupFilter, user, member), maxGroups+1, noAttributes)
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
