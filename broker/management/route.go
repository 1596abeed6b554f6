package management

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker"
)

const get, put, post, del = http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete

type handler func(*call) error

// route maps a method and a path pattern to a handler. In a pattern, {} matches any single segment.
type route struct {
	method, pattern string
	needs           requirement
	handle          handler
}

// routes returns the routing table. The first route that matches the method and the path wins.
func routes() []route {
	return slices.Concat(clusterRoutes(), objectRoutes(), vhostRoutes(), parameterRoutes(), userRoutes(),
		definitionsRoutes(), shovelRoutes(), federationRoutes(), backupRoutes(), traceRoutes(), cursorRoutes(), mqttRoutes())
}

// objectRoutes returns the routes for connections and for the contents of vhosts.
func objectRoutes() []route {
	return []route{
		{get, "connections", anyTag, (*call).connections},
		{get, "connections/username/{}", seeUser, (*call).userConnections},
		{del, "connections/username/{}", ownerOrAdministrator, closeOptions.guard((*call).closeUserConnections)},
		{get, "connections/{}", anyTag, (*call).connection},
		{del, "connections/{}", ownerOrAdministrator, closeOptions.guard((*call).closeConnection)},
		{get, "connections/{}/channels", anyTag, (*call).connectionChannels},
		{get, "connections/{}/sessions", anyTag, (*call).connectionSessions},
		{get, "vhosts/{}/connections", seeVhost, (*call).vhostConnections},
		{get, "channels", anyTag, (*call).channels},
		{get, "channels/{}", anyTag, (*call).channel},
		{get, "vhosts/{}/channels", seeVhost, (*call).vhostChannels},
		{get, "consumers", anyTag, (*call).consumers},
		{get, "consumers/{}", seeVhost, (*call).vhostConsumers},

		{get, "queues", anyTag, (*call).queues},
		{get, "queues/{}", seeContents, (*call).vhostQueues},
		{get, "queues/{}/{}", seeContents, (*call).queue},
		{put, "queues/{}/{}", configureQueue, (*call).putQueue},
		{del, "queues/{}/{}", configureQueue, deleteQueueOptions.guard((*call).deleteQueue)},
		{del, "queues/{}/{}/contents", readQueue, purgeOptions.guard((*call).purge)},
		{post, "queues/{}/{}/get", readQueue, (*call).getMessages},
		{get, "queues/{}/{}/messages", readQueue, (*call).peekMessages},
		{post, "queues/{}/{}/move", readQueue, moveOptions.guard((*call).moveMessages)},
		{get, "queues/{}/{}/bindings", seeContents, (*call).queueBindings},

		{get, "exchanges", anyTag, (*call).exchanges},
		{get, "exchanges/{}", seeContents, (*call).vhostExchanges},
		{get, "exchanges/{}/{}", seeContents, (*call).exchange},
		{put, "exchanges/{}/{}", configureExchange, (*call).putExchange},
		{del, "exchanges/{}/{}", configureExchange, deleteExchangeOptions.guard((*call).deleteExchange)},
		{get, "exchanges/{}/{}/bindings/source", seeContents, (*call).bindingsFrom},
		{get, "exchanges/{}/{}/bindings/destination", seeContents, (*call).bindingsTo},

		{get, "bindings", anyTag, (*call).bindings},
		{get, "bindings/{}", seeContents, (*call).vhostBindings},
		{get, "bindings/{}/e/{}/q/{}", seeContents, (*call).bindingsBetween},
		{get, "bindings/{}/e/{}/e/{}", seeContents, (*call).bindingsBetween},
		{post, "bindings/{}/e/{}/q/{}", changeBinding, (*call).bind},
		{post, "bindings/{}/e/{}/e/{}", changeBinding, (*call).bind},
		{get, "bindings/{}/e/{}/q/{}/{}", seeContents, (*call).binding},
		{get, "bindings/{}/e/{}/e/{}/{}", seeContents, (*call).binding},
		{del, "bindings/{}/e/{}/q/{}/{}", changeBinding, unbindOptions.guard((*call).unbind)},
		{del, "bindings/{}/e/{}/e/{}/{}", changeBinding, unbindOptions.guard((*call).unbind)},

		{get, "policies", anyTag, forPolicies((*call).policies)},
		{get, "policies/{}", seeContents, forPolicies((*call).vhostPolicies)},
		{get, "policies/{}/{}", seeContents, forPolicies((*call).policy)},
		{put, "policies/{}/{}", policymaker, putPolicyOptions.guard(forPolicies((*call).putPolicy))},
		{del, "policies/{}/{}", policymaker, singleOptions.guard(forPolicies((*call).deletePolicy))},
		{get, "operator-policies", anyTag, forOperatorPolicies((*call).policies)},
		{get, "operator-policies/{}", seeContents, forOperatorPolicies((*call).vhostPolicies)},
		{get, "operator-policies/{}/{}", seeContents, forOperatorPolicies((*call).policy)},
		{put, "operator-policies/{}/{}", administrator,
			putPolicyOptions.guard(forOperatorPolicies((*call).putPolicy))},
		{del, "operator-policies/{}/{}", administrator,
			singleOptions.guard(forOperatorPolicies((*call).deletePolicy))},

		{get, "vhost-limits", anyTag, (*call).vhostLimits},
		{get, "vhost-limits/{}", seeVhost, (*call).oneVhostLimits},
		{put, "vhost-limits/{}/{}", administrator, putLimitOptions.guard((*call).putVhostLimit)},
		{del, "vhost-limits/{}/{}", administrator, singleOptions.guard((*call).deleteVhostLimit)},
		{get, "user-limits", anyTag, (*call).userLimits},
		{get, "user-limits/{}", anyTag, (*call).oneUserLimits},
		{put, "user-limits/{}/{}", administrator, putLimitOptions.guard((*call).putUserLimit)},
		{del, "user-limits/{}/{}", administrator, singleOptions.guard((*call).deleteUserLimit)},
	}
}

// userRoutes returns the routes for users and permissions.
func userRoutes() []route {
	return []route{
		{get, "whoami/queues/{}/{}", seeContents, rightsBy((*broker.Session).PermitQueue)},
		{get, "whoami/exchanges/{}/{}", seeContents, rightsBy((*broker.Session).PermitExchange)},

		{get, "users", administrator, (*call).users},
		{get, "users/without-permissions", administrator, (*call).usersWithoutPermissions},
		{post, "users/bulk-delete", administrator, deleteUsersOptions.guard((*call).deleteUsers)},
		{get, "users/{}", administrator, (*call).getUser},
		{put, "users/{}", administrator, putUserOptions.guard((*call).putUser)},
		{del, "users/{}", administrator, singleOptions.guard((*call).deleteUser)},

		{get, "permissions", administrator, listAll((*call).permissions)},
		{get, "users/{}/permissions", administrator, listOfUser((*call).permissions)},
		{get, "vhosts/{}/permissions", administrator, listOfVhost((*call).permissions)},
		{get, "permissions/{}/{}", administrator, (*call).permission},
		{put, "permissions/{}/{}", administrator, putPermissionOptions.guard((*call).putPermission)},
		{del, "permissions/{}/{}", administrator, singleOptions.guard((*call).deletePermission)},

		{get, "topic-permissions", administrator, listAll((*call).topicPermissions)},
		{get, "users/{}/topic-permissions", administrator, listOfUser((*call).topicPermissions)},
		{get, "vhosts/{}/topic-permissions", administrator, listOfVhost((*call).topicPermissions)},
		{get, "topic-permissions/{}/{}", administrator, (*call).topicPermission},
		{get, "topic-permissions/{}/{}/{}", administrator, (*call).topicPermission},
		{put, "topic-permissions/{}/{}", administrator, putTopicPermissionOptions.guard((*call).putTopicPermission)},
		{del, "topic-permissions/{}/{}", administrator, deleteTopicPermissionsOptions.guard((*call).deleteTopicPermissions)},
		{del, "topic-permissions/{}/{}/{}", administrator,
			deleteTopicPermissionOptions.guard((*call).deleteTopicPermission)},
	}
}

// method returns the request's method, with HEAD mapped to GET. net/http omits the body for HEAD.
func method(r *http.Request) string {
	if r.Method == http.MethodHead {
		return get
	}
	return r.Method
}

// route returns the request's route and sets args. It splits the path before unescaping it, because
// names may contain slashes.
func (c *call) route() (*route, error) {
	path, ok := strings.CutPrefix(c.r.URL.EscapedPath(), "/api/")
	if !ok {
		return nil, errNotFound
	}
	segments := strings.Split(strings.TrimSuffix(path, "/"), "/")
	var others []string // the methods that the path does have
	for i := range c.routes {
		r := &c.routes[i]
		args, ok := match(r.pattern, segments)
		if ok && r.method == method(c.r) {
			c.args = args
			return r, unescapeNames(args)
		}
		if ok {
			others = append(others, r.method)
		}
	}
	if len(others) == 0 {
		return nil, errNotFound
	}
	return nil, c.methodNotAllowed(others)
}

func (c *call) methodNotAllowed(methods []string) error {
	if slices.Contains(methods, get) {
		methods = append(methods, http.MethodHead)
	}
	slices.Sort(methods)
	allow := strings.Join(slices.Compact(methods), ", ")
	c.w.Header().Set("Allow", allow)
	return &httpError{http.StatusMethodNotAllowed, errorBody{"method_not_allowed",
		fmt.Sprintf("method %.20s is not allowed here; use %s", c.r.Method, allow)}}
}

// unescapeNames decodes path segments in place. It rejects names that AMQP clients could not refer
// to.
func unescapeNames(names []string) (err error) {
	for i := range names {
		if names[i], err = url.PathUnescape(names[i]); err != nil {
			return badRequest("invalid escape sequence in the path: %v", err)
		}
		if !utf8.ValidString(names[i]) || strings.ContainsAny(names[i], "\r\n") {
			return badRequest("a name must be valid UTF-8 without line breaks, not %.60q", names[i])
		}
	}
	return nil
}

func match(pattern string, segments []string) (args []string, ok bool) {
	n := 0
	for want := range strings.SplitSeq(pattern, "/") {
		if n == len(segments) || want != "{}" && want != segments[n] {
			return nil, false
		}
		if want == "{}" {
			args = append(args, segments[n])
		}
		n++
	}
	return args, n == len(segments)
}
