package management

import "net/http"

// DeletePatterns returns the path patterns of all endpoints that serve DELETE.
func DeletePatterns() (patterns []string) {
	for _, e := range endpoints() {
		if e.methods[http.MethodDelete] != nil {
			patterns = append(patterns, e.pattern)
		}
	}
	return patterns
}
