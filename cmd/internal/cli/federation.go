package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

type federationCommand struct {
	Links     listLinks   `cmd:"" help:"List the federation links of the virtual host."`
	Restart   restartLink `cmd:"" help:"Make a federation link connect again."`
	Upstreams struct {
		List   listUpstreams  `cmd:"" help:"List federation upstreams, without their passwords."`
		Set    setUpstream    `cmd:"" help:"Create or replace an upstream: a broker to fetch messages from. It is used for the exchanges and queues whose policy names it."`
		Delete deleteUpstream `cmd:"" help:"Delete an upstream and its links."`
	} `cmd:"" help:"List, set or delete the brokers that messages come from."`
	Sets struct {
		List   listUpstreamSets  `cmd:"" help:"List upstream sets."`
		Set    setUpstreamSet    `cmd:"" help:"Create or replace an upstream set: a list of upstreams that a policy can refer to by one name."`
		Delete deleteUpstreamSet `cmd:"" help:"Delete an upstream set and its links."`
	} `cmd:"" help:"List, set or delete named groups of upstreams."`
}

// The components of federation's parameters.
const upstreamComponent, upstreamSetComponent = "federation-upstream", "federation-upstream-set"

// parameterTarget holds the flags of the commands for federation and shovels.
type parameterTarget struct{ adminTarget }

// call sends a request. missing names the object that status 404 refers to; "" is the vhost.
func (t *parameterTarget) call(ctx context.Context, std Streams, method, path, missing string, body, result any) error {
	t.tag = cmp.Or(t.tag, "policymaker")
	api, err := t.admin(ctx)
	if err != nil {
		return err
	}
	send := api.WithWarnings(func(text string) { warn(std.Err, text) }).Change
	if method == http.MethodGet {
		send = api.Do
	}
	if err = send(ctx, method, path, body, result); adminapi.Status(err) != http.StatusNotFound {
		return err
	}
	if missing != "" {
		missing += " in "
	}
	return fmt.Errorf("no %svirtual host %s", missing, t.Vhost)
}

func (t *parameterTarget) set(ctx context.Context, std Streams, component, name string, value any) error {
	path := adminapi.Path("parameters", component, t.Vhost, name)
	if err := t.call(ctx, std, http.MethodPut, path, "", map[string]any{"value": value}, nil); err != nil {
		return err
	}
	return printLine(std.Out, "set %s %q", component, name)
}

func (t *parameterTarget) delete(ctx context.Context, std Streams, component, name string) error {
	path, object := adminapi.Path("parameters", component, t.Vhost, name), fmt.Sprintf("%s %q", component, name)
	if err := t.call(ctx, std, http.MethodDelete, path, object, nil, nil); err != nil {
		return err
	}
	return printLine(std.Out, "deleted %s", object)
}

type parameterQuery struct {
	parameterTarget
	JSON bool `name:"json" help:"Print all fields as JSON."`
}

// fetch decodes a list into rows or, with --json, prints it.
func (q *parameterQuery) fetch(ctx context.Context, std Streams, path string, rows any) error {
	var raw json.RawMessage
	if q.JSON {
		rows = &raw
	}
	if err := q.call(ctx, std, http.MethodGet, path, "", nil, rows); err != nil || !q.JSON {
		return err
	}
	return printJSON(std.Out, raw)
}

func (q *parameterQuery) list(ctx context.Context, std Streams, component string) error {
	var rows []struct {
		Name  string
		Value json.RawMessage
	}
	path := adminapi.Path("parameters", component, q.Vhost) + "?hide_passwords=true"
	if err := q.fetch(ctx, std, path, &rows); err != nil || q.JSON {
		return err
	}
	plain := strings.NewReplacer(`\\`, `\\`, `\u0026`, "&") // the API escapes the & of a URI
	t := newTable(std.Out, "NAME", "DEFINITION")
	for _, r := range rows {
		t.row(r.Name, plain.Replace(string(r.Value)))
	}
	return t.flush()
}

type listLinks struct {
	parameterQuery
	Down bool `help:"List only the links that have failed."`
}

// Run lists the links.
func (l *listLinks) Run(ctx context.Context, std Streams) error {
	var rows []struct {
		ID, Vhost, Type, Exchange, Queue, Upstream, Status, Reason, Warning string
		Forwarded, Dropped                                                  uint64
	}
	path := adminapi.Path("federation-links", l.Vhost)
	if l.Down {
		path += "/state/down"
	}
	if err := l.fetch(ctx, std, path, &rows); err != nil || l.JSON {
		return err
	}
	t := newTable(std.Out, "ID", "VHOST", "TYPE", "NAME", "UPSTREAM", "STATUS", "FORWARDED", "DROPPED", "REASON")
	for _, r := range rows {
		t.row(r.ID, r.Vhost, r.Type, cmp.Or(r.Exchange, r.Queue), r.Upstream, r.Status, r.Forwarded, r.Dropped,
			cmp.Or(r.Reason, r.Warning))
	}
	return t.flush()
}

type restartLink struct {
	parameterTarget
	ID string `arg:"" help:"The link's ID, as warren federation links prints it."`

	TakeOver bool `help:"Take the link's queue on the upstream from another cluster of the same name, which this one replaces."`
}

// Run restarts the link.
func (r *restartLink) Run(ctx context.Context, std Streams) error {
	path, link := adminapi.Path("federation-links", "vhost", r.Vhost, r.ID, "-", "restart"), fmt.Sprintf("link %q", r.ID)
	if r.TakeOver {
		path += "?take-over=true"
	}
	if err := r.call(ctx, std, http.MethodDelete, path, link, nil, nil); err != nil {
		return err
	}
	if r.TakeOver {
		return printLine(std.Out, "restarted %s; warren federation links shows whether it has taken over", link)
	}
	return printLine(std.Out, "restarted %s", link)
}

type listUpstreams struct{ parameterQuery }

// Run lists the upstreams.
func (l *listUpstreams) Run(ctx context.Context, std Streams) error {
	return l.list(ctx, std, upstreamComponent)
}

type setUpstream struct {
	parameterTarget
	Name string `arg:"" help:"Upstream name."`
	// Settings is not a map, because the parser's error would quote the password of a misplaced URI.
	Settings []string `arg:"" optional:"" sep:"none" placeholder:"KEY=VALUE" help:"Further keys of the upstream, such as max-hops=2 or expires=3600000."`
	URI      []string `name:"uri" sep:"none" xor:"uri" placeholder:"URI" help:"AMQP URI of the upstream. Repeat it for each node. Prefer --uri-file for a password, since other users can see flags."`
	URIFile  string   `name:"uri-file" xor:"uri" placeholder:"FILE" help:"File with one line of URIs, separated by spaces; - is standard input."`
}

// Run sets the upstream.
func (s *setUpstream) Run(ctx context.Context, std Streams) error {
	value, err := parseParameter(s.Settings, "--uri or --uri-file")
	if err == nil {
		err = value.setURIs(std, "uri", s.URI, s.URIFile)
	}
	if err != nil {
		return err
	}
	if value["uri"] == nil {
		return usageErrorf("an upstream needs --uri or --uri-file")
	}
	return s.set(ctx, std, upstreamComponent, s.Name, value)
}

type deleteUpstream struct {
	parameterTarget
	Name string `arg:"" help:"Upstream name."`
}

// Run deletes the upstream.
func (d *deleteUpstream) Run(ctx context.Context, std Streams) error {
	return d.delete(ctx, std, upstreamComponent, d.Name)
}

type listUpstreamSets struct{ parameterQuery }

// Run lists the sets.
func (l *listUpstreamSets) Run(ctx context.Context, std Streams) error {
	return l.list(ctx, std, upstreamSetComponent)
}

type setUpstreamSet struct {
	parameterTarget
	Name      string   `arg:"" help:"Set name."`
	Upstreams []string `arg:"" sep:"none" help:"Names of its upstreams."`
}

// Run sets the set.
func (s *setUpstreamSet) Run(ctx context.Context, std Streams) error {
	var members []map[string]string
	for _, name := range s.Upstreams {
		members = append(members, map[string]string{"upstream": name})
	}
	return s.set(ctx, std, upstreamSetComponent, s.Name, members)
}

type deleteUpstreamSet struct {
	parameterTarget
	Name string `arg:"" help:"Set name."`
}

// Run deletes the set.
func (d *deleteUpstreamSet) Run(ctx context.Context, std Streams) error {
	return d.delete(ctx, std, upstreamSetComponent, d.Name)
}
