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

// route maps a method and a path pattern to a handler. In a pattern, {name} matches any one segment.
type route struct {
	method, pattern string
	needs           requirement
	handle          handler
}

// routes returns the routing table. The first route that matches the method and the path wins.
func routes() []route {
	return slices.Concat(clusterRoutes(), objectRoutes(), vhostRoutes(), parameterRoutes(), userRoutes(),
		definitionsRoutes(), shovelRoutes(), federationRoutes(), backupRoutes(), traceRoutes(), cursorRoutes(), mqttRoutes(),
		streamNameRoutes(), delayedRoutes(), trashRoutes())
}

// objectRoutes returns the routes for connections and for the contents of vhosts.
func objectRoutes() []route {
	return []route{
		{get, "connections", anyTag, (*call).connections},
		{get, "connections/username/{user}", seeUser, (*call).userConnections},
		{del, "connections/username/{user}", ownerOrAdministrator, closeOptions.guard((*call).closeUserConnections)},
		{get, "connections/{connection}", anyTag, (*call).connection},
		{del, "connections/{connection}", ownerOrAdministrator, closeOptions.guard((*call).closeConnection)},
		{get, "connections/{connection}/channels", anyTag, (*call).connectionChannels},
		{get, "connections/{connection}/sessions", anyTag, (*call).connectionSessions},
		{get, "vhosts/{vhost}/connections", seeVhost, (*call).vhostConnections},
		{get, "channels", anyTag, (*call).channels},
		{get, "channels/{channel}", anyTag, (*call).channel},
		{get, "vhosts/{vhost}/channels", seeVhost, (*call).vhostChannels},
		{get, "consumers", anyTag, (*call).consumers},
		{get, "consumers/{vhost}", seeVhost, (*call).vhostConsumers},

		{get, "queues", anyTag, (*call).queues},
		{get, "queues/{vhost}", seeContents, (*call).vhostQueues},
		{get, "queues/{vhost}/{queue}", seeContents, (*call).queue},
		{put, "queues/{vhost}/{queue}", configureQueue, (*call).putQueue},
		{del, "queues/{vhost}/{queue}", configureQueue, deleteQueueOptions.guard((*call).deleteQueue)},
		{del, "queues/{vhost}/{queue}/contents", readQueue, purgeOptions.guard((*call).purge)},
		{put, "queues/{vhost}/{queue}/pause", configureQueue, pauseOptions.guard(setPaused(true))},
		{put, "queues/{vhost}/{queue}/resume", configureQueue, pauseOptions.guard(setPaused(false))},
		{post, "queues/{vhost}/{queue}/get", readQueue, (*call).getMessages},
		{get, "queues/{vhost}/{queue}/messages", readQueue, (*call).peekMessages},
		{post, "queues/{vhost}/{queue}/move", readQueue.and("write on the destination exchange or amq.default"),
			moveOptions.guard((*call).moveMessages)},
		{get, "queues/{vhost}/{queue}/history", seeContents, (*call).queueHistory},
		{get, "queues/{vhost}/{queue}/bindings", seeContents, (*call).queueBindings},
		{post, "removals/{vhost}/preview", seeContents, previewRemovalOptions.guard((*call).previewRemoval)},

		{get, "exchanges", anyTag, (*call).exchanges},
		{get, "exchanges/{vhost}", seeContents, (*call).vhostExchanges},
		{get, "exchanges/{vhost}/{exchange}", seeContents, (*call).exchange},
		{put, "exchanges/{vhost}/{exchange}", configureExchange, (*call).putExchange},
		{del, "exchanges/{vhost}/{exchange}", configureExchange, deleteExchangeOptions.guard((*call).deleteExchange)},
		{get, "exchanges/{vhost}/{exchange}/bindings/source", seeContents, (*call).bindingsFrom},
		{get, "exchanges/{vhost}/{exchange}/bindings/destination", seeContents, (*call).bindingsTo},

		{get, "bindings", anyTag, (*call).bindings},
		{get, "bindings/{vhost}", seeContents, (*call).vhostBindings},
		{get, "bindings/{vhost}/e/{exchange}/q/{queue}", seeContents, (*call).bindingsBetween},
		{get, "bindings/{vhost}/e/{source}/e/{destination}", seeContents, (*call).bindingsBetween},
		{post, "bindings/{vhost}/e/{exchange}/q/{queue}", changeBinding, (*call).bind},
		{post, "bindings/{vhost}/e/{source}/e/{destination}", changeBinding, (*call).bind},
		{get, "bindings/{vhost}/e/{exchange}/q/{queue}/{properties_key}", seeContents, (*call).binding},
		{get, "bindings/{vhost}/e/{source}/e/{destination}/{properties_key}", seeContents, (*call).binding},
		{del, "bindings/{vhost}/e/{exchange}/q/{queue}/{properties_key}", changeBinding, unbindOptions.guard((*call).unbind)},
		{del, "bindings/{vhost}/e/{source}/e/{destination}/{properties_key}", changeBinding,
			unbindOptions.guard((*call).unbind)},

		{get, "policies", anyTag, forPolicies((*call).policies)},
		{get, "policies/{vhost}", seeContents, forPolicies((*call).vhostPolicies)},
		{get, "policies/{vhost}/{policy}", seeContents, forPolicies((*call).policy)},
		{put, "policies/{vhost}/{policy}", policymaker, putPolicyOptions.guard(forPolicies((*call).putPolicy))},
		{del, "policies/{vhost}/{policy}", policymaker, singleOptions.guard(forPolicies((*call).deletePolicy))},
		{post, "policies/{vhost}/{policy}/preview", policymaker, forPolicies((*call).previewPolicy)},
		{post, "operator-policies/{vhost}/{policy}/preview", administrator, forOperatorPolicies((*call).previewPolicy)},
		{get, "operator-policies", anyTag, forOperatorPolicies((*call).policies)},
		{get, "operator-policies/{vhost}", seeContents, forOperatorPolicies((*call).vhostPolicies)},
		{get, "operator-policies/{vhost}/{policy}", seeContents, forOperatorPolicies((*call).policy)},
		{put, "operator-policies/{vhost}/{policy}", administrator,
			putPolicyOptions.guard(forOperatorPolicies((*call).putPolicy))},
		{del, "operator-policies/{vhost}/{policy}", administrator,
			singleOptions.guard(forOperatorPolicies((*call).deletePolicy))},

		{get, "vhost-limits", anyTag, (*call).vhostLimits},
		{get, "vhost-limits/{vhost}", seeVhost, (*call).oneVhostLimits},
		{put, "vhost-limits/{vhost}/{limit}", administrator, putLimitOptions.guard((*call).putVhostLimit)},
		{del, "vhost-limits/{vhost}/{limit}", administrator, singleOptions.guard((*call).deleteVhostLimit)},
		{get, "user-limits", anyTag, (*call).userLimits},
		{get, "user-limits/{user}", anyTag, (*call).oneUserLimits},
		{put, "user-limits/{user}/{limit}", administrator, putLimitOptions.guard((*call).putUserLimit)},
		{del, "user-limits/{user}/{limit}", administrator, singleOptions.guard((*call).deleteUserLimit)},
	}
}

// userRoutes returns the routes for users and permissions.
func userRoutes() []route {
	return []route{
		{get, "whoami/queues/{vhost}/{queue}", seeContents, rightsBy((*broker.Session).PermitQueue)},
		{get, "whoami/exchanges/{vhost}/{exchange}", seeContents, rightsBy((*broker.Session).PermitExchange)},

		{get, "users", administrator, (*call).users},
		{get, "users/without-permissions", administrator, (*call).usersWithoutPermissions},
		{post, "users/bulk-delete", administrator, deleteUsersOptions.guard((*call).deleteUsers)},
		{get, "users/{user}", administrator, (*call).getUser},
		{put, "users/{user}", administrator, putUserOptions.guard((*call).putUser)},
		{del, "users/{user}", administrator, singleOptions.guard((*call).deleteUser)},

		{get, "permissions", administrator, listAll((*call).permissions)},
		{get, "users/{user}/permissions", administrator, listOfUser((*call).permissions)},
		{get, "vhosts/{vhost}/permissions", administrator, listOfVhost((*call).permissions)},
		{get, "permissions/{vhost}/{user}", administrator, (*call).permission},
		{put, "permissions/{vhost}/{user}", administrator, putPermissionOptions.guard((*call).putPermission)},
		{del, "permissions/{vhost}/{user}", administrator, singleOptions.guard((*call).deletePermission)},

		{get, "topic-permissions", administrator, listAll((*call).topicPermissions)},
		{get, "users/{user}/topic-permissions", administrator, listOfUser((*call).topicPermissions)},
		{get, "vhosts/{vhost}/topic-permissions", administrator, listOfVhost((*call).topicPermissions)},
		{get, "topic-permissions/{vhost}/{user}", administrator, (*call).topicPermission},
		{get, "topic-permissions/{vhost}/{user}/{exchange}", administrator, (*call).topicPermission},
		{put, "topic-permissions/{vhost}/{user}", administrator, putTopicPermissionOptions.guard((*call).putTopicPermission)},
		{del, "topic-permissions/{vhost}/{user}", administrator,
			deleteTopicPermissionsOptions.guard((*call).deleteTopicPermissions)},
		{del, "topic-permissions/{vhost}/{user}/{exchange}", administrator,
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

// vhostInPath returns the vhost that a request's path names, or "" if it names no valid one.
func (a *api) vhostInPath(r *http.Request) string {
	const maxSegments, maxNameBytes = 16, 255
	segments := strings.SplitN(strings.TrimSuffix(strings.TrimPrefix(r.URL.EscapedPath(), "/api/"), "/"), "/", maxSegments)
	for i := range a.routes {
		if _, ok := match(a.routes[i].pattern, segments); !ok || a.routes[i].method != method(r) {
			continue
		}
		at := slices.Index(strings.Split(a.routes[i].pattern, "/"), "{vhost}")
		if at < 0 || unescapeNames(segments[at:at+1]) != nil || len(segments[at]) > maxNameBytes {
			break
		}
		return segments[at]
	}
	return ""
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
		wildcard := strings.HasPrefix(want, "{")
		if n == len(segments) || !wildcard && want != segments[n] {
			return nil, false
		}
		if wildcard {
			args = append(args, segments[n])
		}
		n++
	}
	return args, n == len(segments)
}
