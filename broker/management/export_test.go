package management

import "net/http"

// DeletePatterns returns the path patterns of all endpoints that serve DELETE.
func DeletePatterns() (patterns []string) {
	for _, r := range routes() {
		if r.method == http.MethodDelete {
			patterns = append(patterns, r.pattern)
		}
	}
	return patterns
}

// Routes returns the method and path pattern of every route, separated by a space.
func Routes() (list []string) {
	for _, r := range routes() {
		list = append(list, r.method+" "+r.pattern)
	}
	return list
}
