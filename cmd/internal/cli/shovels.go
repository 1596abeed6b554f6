package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

const shovelComponent = "shovel"

type shovelsCommand struct {
	List    listShovels   `cmd:"" help:"List the shovels of the virtual host with their status."`
	Set     setShovel     `cmd:"" help:"Create or replace a shovel."`
	Restart restartShovel `cmd:"" help:"Make a shovel connect again."`
	Delete  deleteShovel  `cmd:"" help:"Delete a shovel."`
}

type listShovels struct{ httpList }

// Run lists the shovels.
func (l *listShovels) Run(ctx context.Context, std Streams) error {
	var rows []struct {
		Name, Vhost, State, Reason, Warning string
		Forwarded, Dropped                  uint64

		SrcURI       string  `json:"src_uri"`
		SrcQueue     string  `json:"src_queue"`
		SrcExchange  *string `json:"src_exchange"`
		DestURI      string  `json:"dest_uri"`
		DestQueue    string  `json:"dest_queue"`
		DestExchange *string `json:"dest_exchange"`
	}
	list, err := l.matching(ctx, std, adminapi.Path("shovels", l.Vhost))
	if err != nil || l.JSON {
		return err
	}
	if err := json.Unmarshal(list, &rows); err != nil {
		return err
	}
	t := newTable(std.Out, "NAME", "VHOST", "SOURCE", "DESTINATION", "STATUS", "FORWARDED", "DROPPED", "REASON")
	for _, r := range rows {
		t.row(r.Name, r.Vhost, shovelEnd(r.SrcURI, r.SrcQueue, r.SrcExchange), shovelEnd(r.DestURI, r.DestQueue, r.DestExchange),
			r.State, r.Forwarded, r.Dropped, cmp.Or(r.Reason, r.Warning))
	}
	return t.flush()
}

func shovelEnd(uri, queue string, exchange *string) string {
	switch {
	case queue != "":
		return uri + " queue " + queue
	case exchange != nil:
		return uri + " exchange " + exchangeLabel(*exchange)
	}
	return uri
}

type shovelTarget struct {
	parameterTarget
	Name string `arg:"" help:"Shovel name."`
}

type setShovel struct {
	shovelTarget
	Settings    []string `arg:"" sep:"none" placeholder:"KEY=VALUE" help:"Keys of the shovel, such as src-queue=inbox dest-queue=archive. Write a table as a JSON object."`
	SrcURI      []string `name:"src-uri" sep:"none" xor:"src" placeholder:"URI" help:"AMQP URI of the source (default: that of the existing shovel, or the virtual host in --vhost). Repeat it for each node. Prefer --src-uri-file for a password, since other users can see flags."`
	SrcURIFile  string   `name:"src-uri-file" xor:"src" placeholder:"FILE" help:"File with one line of source URIs, separated by spaces; - is standard input."`
	DestURI     []string `name:"dest-uri" sep:"none" xor:"dest" placeholder:"URI" help:"AMQP URI of the destination (default: that of the existing shovel, or the virtual host in --vhost). Repeat it for each node. Prefer --dest-uri-file for a password."`
	DestURIFile string   `name:"dest-uri-file" xor:"dest" placeholder:"FILE" help:"File with one line of destination URIs, separated by spaces; - is standard input."`
}

// Run sets the shovel.
func (s *setShovel) Run(ctx context.Context, std Streams) error {
	if s.SrcURIFile == "-" && s.DestURIFile == "-" {
		return usageErrorf("only one of --src-uri-file and --dest-uri-file can read standard input")
	}
	value, err := parseParameter(s.Settings, "--src-uri, --src-uri-file, --dest-uri or --dest-uri-file")
	if err != nil {
		return err
	}
	if err := cmp.Or(value.setURIs(std, "src-uri", s.SrcURI, s.SrcURIFile),
		value.setURIs(std, "dest-uri", s.DestURI, s.DestURIFile)); err != nil {
		return err
	}
	if err := s.completeURIs(ctx, value); err != nil {
		return err
	}
	return s.set(ctx, std, shovelComponent, s.Name, value)
}

// completeURIs gives each end without a URI that of the existing shovel, or else the shovel's vhost. The
// node replaces hidden passwords with the stored ones.
func (s *setShovel) completeURIs(ctx context.Context, value parameter) error {
	if value["src-uri"] != nil && value["dest-uri"] != nil {
		return nil
	}
	s.tag = "policymaker"
	api, err := s.admin(ctx)
	if err != nil {
		return err
	}
	var stored struct{ Value parameter }
	path := adminapi.Path("parameters", shovelComponent, s.Vhost, s.Name) + "?hide_passwords=true"
	if err := api.Get(ctx, path, &stored); err != nil && adminapi.Status(err) != http.StatusNotFound {
		return err
	}
	for _, side := range []string{"src-", "dest-"} {
		switch uri, protocol := side+"uri", side+"protocol"; {
		case value[uri] != nil:
		case stored.Value[uri] == nil:
			value[uri], _ = json.Marshal("amqp:///" + url.PathEscape(s.Vhost))
		default:
			value[uri] = stored.Value[uri]
			if value[protocol] == nil && stored.Value[protocol] != nil { // it decides whether the URI's host counts
				value[protocol] = stored.Value[protocol]
			}
		}
	}
	return nil
}

type restartShovel struct{ shovelTarget }

// Run restarts the shovel.
func (r *restartShovel) Run(ctx context.Context, std Streams) error {
	path, shovel := adminapi.Path("shovels", "vhost", r.Vhost, r.Name, "restart"), fmt.Sprintf("shovel %q", r.Name)
	if err := r.call(ctx, std, http.MethodDelete, path, shovel, nil, nil); err != nil {
		return err
	}
	return printLine(std.Out, "restarted %s", shovel)
}

type deleteShovel struct{ shovelTarget }

// Run deletes the shovel.
func (d *deleteShovel) Run(ctx context.Context, std Streams) error {
	return d.delete(ctx, std, shovelComponent, d.Name)
}
