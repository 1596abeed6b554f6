package management

import (
	"net/http"
	"net/http/httptest"
	"regexp"
)

var wildcardName = regexp.MustCompile(`\{\w+\}`)

// shape returns the pattern with {} for each wildcard.
func (r *route) shape() string { return wildcardName.ReplaceAllString(r.pattern, "{}") }

// DeletePatterns returns the path patterns of all endpoints that serve DELETE.
func DeletePatterns() (patterns []string) {
	for _, r := range routes() {
		if r.method == http.MethodDelete {
			patterns = append(patterns, r.shape())
		}
	}
	return patterns
}

// Routes returns the method and path pattern of every route, separated by a space.
func Routes() (list []string) {
	for _, r := range routes() {
		list = append(list, r.method+" "+r.shape())
	}
	return list
}

// RouteOf returns the element of Routes that serves a request, or "" if there is none.
func RouteOf(method, path string) string {
	c := call{api: &api{routes: routes()}, w: httptest.NewRecorder(), r: httptest.NewRequest(method, path, nil)}
	r, err := c.route()
	if err != nil {
		return ""
	}
	return r.method + " " + r.shape()
}
