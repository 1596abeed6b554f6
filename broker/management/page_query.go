package management

import (
	"math"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm"
)

const (
	defaultPageSize = 100 // items per page
	maxPageSize     = 500
	maxPattern      = 1024 // maximum length of a filter, in bytes
)

// listQuery holds the query parameters that all lists accept.
type listQuery struct {
	page, pageSize int     // page is 0 if none was requested
	name, search   matcher // nil if absent
	sort, columns  string
	reverse        bool
}

func parseListQuery(values url.Values) (q listQuery, err error) {
	q.sort, q.columns = values.Get("sort"), values.Get("columns")
	q.reverse = q.sort != "" && queryFlag(values, "sort_reverse")
	if q.search, err = parseMatcher(values, "search"); err != nil || !values.Has("page") {
		return q, err // as in RabbitMQ, name applies only to pages
	}
	if q.page, err = strconv.Atoi(values.Get("page")); err != nil || q.page < 1 || q.page > 1<<30 {
		return q, badRequest("page must be a positive integer, not %.40q", values.Get("page"))
	}
	q.pageSize = defaultPageSize
	if text := values.Get("page_size"); text != "" {
		if q.pageSize, err = strconv.Atoi(text); err != nil || q.pageSize < 1 || q.pageSize > maxPageSize {
			return q, badRequest("page_size must be an integer between 1 and %d, not %.40q", maxPageSize, text)
		}
	}
	q.name, err = parseMatcher(values, "name")
	return q, err
}

// filters reports whether the query has a filter.
func (q *listQuery) filters() bool { return q.name != nil || q.search != nil }

// end returns the number of items up to the end of the requested page.
func (q *listQuery) end() int {
	if q.page == 0 {
		return math.MaxInt
	}
	return int(min(int64(q.page)*int64(q.pageSize), math.MaxInt))
}

// start returns the number of items before the requested page.
func (q *listQuery) start() int {
	if q.page == 0 {
		return 0
	}
	return q.end() - q.pageSize
}

// matcher reports whether a text passes a filter.
type matcher func(text string) bool

// anyOf reports whether one of texts matches. An empty text is a field without a value, and never
// does.
func (m matcher) anyOf(texts ...string) bool {
	return slices.ContainsFunc(texts, func(text string) bool { return text != "" && m(text) })
}

// value reports whether a field's value is a text that matches, or a list with one.
func (m matcher) value(v any) bool {
	switch v := v.(type) {
	case string:
		return m.anyOf(v)
	case []string:
		return m.anyOf(v...)
	}
	return false
}

// parseMatcher returns the case-insensitive filter in a query parameter, or nil if that is empty.
// Only a regular expression that RE2 refuses, such as one with look-around, is subject to the
// size limits of fsm.CompilePattern.
func parseMatcher(values url.Values, parameter string) (matcher, error) {
	text := values.Get(parameter)
	switch {
	case text == "":
		return nil, nil
	case len(text) > maxPattern:
		return nil, badRequest("%s must not exceed %d bytes", parameter, maxPattern)
	case !queryFlag(values, "use_regex"):
		text = strings.ToLower(text)
		return func(s string) bool { return strings.Contains(strings.ToLower(s), text) }, nil
	}
	if re, err := regexp.Compile("(?i)" + text); err == nil {
		return re.MatchString, nil
	}
	pattern, err := fsm.CompilePattern("(?i)" + text)
	if err != nil {
		return nil, badRequest("%s is not a valid regular expression: %v", parameter, err)
	}
	return pattern.MatchString, nil
}
