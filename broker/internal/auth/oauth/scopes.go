package oauth

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// standardScopeClaims are always read. The second is that of Keycloak's requesting party tokens.
var standardScopeClaims = []string{"scope", "authorization.permissions.scopes"}

// scopePaths returns the paths of the claims that hold scopes. RabbitMQ's setting separates them
// with spaces.
func (c *Config) scopePaths() []string {
	paths := slices.Concat(standardScopeClaims, c.ScopeClaims)
	for _, path := range c.ScopeClaims {
		if strings.Contains(path, " ") {
			paths = append(paths, strings.Fields(path)...)
		}
	}
	return paths
}

// scopes returns the scopes and alias names in the claims at paths. As in RabbitMQ, the items of a
// list are split at spaces only if the list belongs to an item of another list. So a role or group
// with a space in its name cannot add a scope.
func (c claims) scopes(paths []string, audience string) (scopes []string) {
	add := func(value any) {
		prefix := ""
		if byAudience, ok := value.(map[string]any); ok {
			prefix, value = audience+".", byAudience[audience]
		}
		items := texts(nil, value)
		if text, ok := value.(string); ok {
			items = strings.Split(text, " ")
		}
		for _, item := range items {
			scopes = append(scopes, prefix+item)
		}
	}
	for _, path := range paths {
		for _, m := range c.find(path) {
			add(m.value)
			if list, ok := m.value.([]any); ok && m.inList {
				for _, item := range list {
					add(item)
				}
			}
		}
	}
	return scopes
}

// withAliases appends the scopes that the aliases among them stand for. Aliases do not nest.
func withAliases(scopes []string, aliases map[string][]string) []string {
	expanded := map[string]bool{}
	for _, name := range scopes {
		if more := aliases[name]; more != nil && !expanded[name] {
			scopes, expanded[name] = append(scopes, more...), true
		}
	}
	return scopes
}

// CheckAliases returns an error if a scope of an alias could never grant anything.
func (c *Config) CheckAliases() error {
	for _, name := range slices.Sorted(maps.Keys(c.ScopeAliases)) {
		for _, scope := range c.ScopeAliases[name] {
			if !slices.ContainsFunc(c.audiences(), func(a string) bool { return isScope(scope, c.prefix(a)) }) {
				return fmt.Errorf("the alias %q has the invalid scope %q; write it like %[3]sread:VHOST/NAME "+
					"or %[3]stag:management", name, scope, c.prefix(c.Audience))
			}
		}
	}
	return nil
}

func isScope(scope, prefix string) bool {
	var t Token
	withoutVariables := strings.ReplaceAll(scope, "{", "")
	return t.addScopes([]string{withoutVariables}, prefix, nil) == nil && len(t.Tags)+len(t.grants) > 0
}

// richScopes returns the scopes of the token's rich authorization requests (RFC 9396) of one type.
func (c claims) richScopes(kind, audience string) (scopes []string) {
	details, _ := c["authorization_details"].([]any)
	for _, item := range details {
		detail, _ := item.(map[string]any)
		if kind == "" || detail["type"] != kind {
			continue
		}
		var resources []string
		for _, location := range texts(nil, detail["locations"]) {
			if resource, ok := parseLocation(location, audience); ok {
				resources = append(resources, resource)
			}
		}
		actions := texts(nil, detail["actions"])
		slices.Sort(actions)
		for _, action := range slices.Compact(actions) {
			switch action {
			case "configure", "write", "read":
				for _, resource := range resources {
					scopes = append(scopes, audience+"."+action+":"+resource)
				}
			case "administrator", "monitoring", "policymaker", "management":
				if len(resources) > 0 {
					scopes = append(scopes, audience+".tag:"+action)
				}
			}
		}
	}
	return scopes
}

// parseLocation converts cluster:C/vhost:V/queue:Q/routing-key:K to V/Q/K, if C matches the audience.
// A missing attribute matches everything, and an empty one makes the location invalid.
func parseLocation(location, audience string) (resource string, ok bool) {
	at := map[string]string{}
	for attribute := range strings.SplitSeq(location, "/") {
		if key, value, found := strings.Cut(attribute, ":"); found {
			if value == "" {
				return "", false
			}
			at[key] = value
		}
	}
	queue, exchange := at["queue"], at["exchange"]
	cluster, ok := parsePattern(at["cluster"], nil)
	if !ok || !cluster.match(audience, "") || queue != "" && exchange != "" && queue != exchange {
		return "", false
	}
	return cmp.Or(at["vhost"], "*") + "/" + cmp.Or(queue, exchange, "*") + "/" + cmp.Or(at["routing-key"], "*"), true
}
