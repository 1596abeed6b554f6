package rabbitconf

import (
	"slices"
	"strconv"
	"strings"
)

// Some rules take a name from the end of a key: that of a user, a tag, an alias or a parameter. This file
// converts their settings, so that neither the number of a list's item nor a nested name becomes one.
const (
	namingKeys = "loopback_users default_user_tags auth_oauth2.scope_aliases *_endpoint_params"
	namedKeys  = "default_user_tags.* " + aliasPrefix + "* *_endpoint_params.*"
)

// doubt leaves out a value whose meaning is not certain.
func (s *erlangSettings) doubt(key string, v term, reason string) bool {
	s.notes = append(s.notes, unsureNote(entry{key: key, where: s.where(v.line)}, reason))
	return true
}

// putNamed is like put, for a key that ends with a name. The name is taken as it is.
func (s *erlangSettings) putNamed(key, name, value string, from term) bool {
	s.entries = append(s.entries, entry{normalKey(key) + "." + name, value, s.where(from.line)})
	return true
}

// convertNames converts the items of a list or map that namingKeys matches.
func (s *erlangSettings) convertNames(key string, items []term) bool {
	if key+"." == aliasPrefix {
		s.convertAliases(key, items)
		return true
	}
	for _, item := range items {
		switch name, value, isPair := item.pair(); {
		case key == "default_user_tags" && item.isScalar() && !isWord(item.text, "-.:"):
			s.doubt(key, item, "a tag may have only letters, digits and the characters _-.:")
		case key == "default_user_tags", key == "loopback_users":
			if !item.isScalar() {
				return false
			}
			s.putNamed(key, item.text, "true", item)
		case !isPair || !value.isScalar() || strings.Contains(name, "="):
			s.doubt(key, item, `each parameter must have the form {"NAME", "VALUE"}`)
		default:
			s.putNamed(key, name, value.text, item)
		}
	}
	return true
}

// convertAliases writes each alias as N.alias and N.scope, since that form can hold any name. As in
// Erlang's maps, the last item with a name applies.
func (s *erlangSettings) convertAliases(key string, items []term) {
	last := map[string]int{}
	for n, item := range items {
		name, _, _ := item.pair()
		last[name] = n
	}
	isNoScope := func(v term) bool { return !v.isScalar() || len(strings.Fields(v.text)) != 1 }
	for n, item := range items {
		name, value, isPair := item.pair()
		scopes := value.items
		if value.kind != listTerm {
			scopes = []term{value}
		}
		if !isPair || slices.ContainsFunc(scopes, isNoScope) {
			s.doubt(key, item, `each alias must have the form <<"NAME">> => [<<"SCOPE">>, ...], without spaces in a scope`)
			continue
		}
		var texts []string
		for _, scope := range scopes {
			texts = append(texts, scope.text)
		}
		if index := strconv.Itoa(n + 1); last[name] == n && texts != nil {
			s.putNamed(key, index+".alias", name, item)
			s.putNamed(key, index+".scope", strings.Join(texts, " "), item)
		}
	}
}
