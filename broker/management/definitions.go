package management

import (
	"bytes"
	"context"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/admin/definitions"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/fsm"
)

const definitionsTimeout = 5 * time.Minute

var (
	manageDefinitions = requirement{role: auth.Administrator, maxBody: definitions.MaxBytes,
		timeout: definitionsTimeout}
	// A misspelled dry_run must not import anything.
	importOptions = options{flags: []string{"dry_run", "report"}}
)

func definitionsRoutes() (list []route) {
	for _, pattern := range []string{"definitions", "definitions/{vhost}", "all-configuration"} {
		list = append(list, route{get, pattern, manageDefinitions, (*call).exportDefinitions},
			route{post, pattern, manageDefinitions, (*call).importDefinitions},
			route{put, pattern, manageDefinitions, (*call).importDefinitions})
	}
	return list
}

// definitionsVhost returns the vhost in the path, or "" for the whole cluster.
func (c *call) definitionsVhost() (string, error) {
	if len(c.args) == 0 {
		return "", nil
	}
	if c.args[0] == "" {
		return "", definitionsError(definitions.ErrNoVhost)
	}
	return c.args[0], nil
}

func (c *call) exportDefinitions() error {
	vhost, err := c.definitionsVhost()
	if err != nil {
		return err
	}
	importer, err := c.Broker.ImportAs(c.ctx, c.identity, c.client())
	if err != nil {
		return err
	}
	exported, err := c.export(importer, vhost)
	importer.Close() // before the response, which a slow client can delay
	if err != nil {
		return definitionsError(err)
	}
	if name := c.r.URL.Query().Get("download"); name != "" {
		c.w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	}
	return c.stream(exported.WriteJSON)
}

func (c *call) export(importer *broker.Importer, vhost string) (*definitions.Exported, error) {
	lost := map[definitions.ShovelName]definitions.LostAccess{}
	if c.Shovels != nil {
		list, err := c.Shovels.Statuses(false)
		if err != nil {
			return nil, err
		}
		for _, s := range list {
			name := definitions.ShovelName{Vhost: s.Vhost.Number, Name: s.Name}
			lost[name] = definitions.LostAccess{Stopped: s.StopCause, URI: shovel.LostURI(&s)}
		}
	}
	if watch := c.Broker.WatchParameters(); watch.State() != nil {
		for _, p := range watch.State().Upstreams("") {
			stopped, uri := shovel.UpstreamAccess(watch, &p)
			lost[definitions.ShovelName{Vhost: p.Vhost.Number, Name: p.Name, Upstream: true}] = definitions.LostAccess{Stopped: stopped, URI: uri}
		}
	}
	origin := definitions.Origin{RabbitVersion: compatibleVersion, Version: c.Version, Shovels: lost}
	return definitions.Export(importer, vhost, origin)
}

// invalidDefinitions is the body of the response to a file with problems.
type invalidDefinitions struct {
	errorBody
	Problems []definitions.Note `json:"problems"`
}

func (c *call) importDefinitions() error {
	if err := importOptions.checkQuery(c.r.URL.RawQuery); err != nil {
		return err
	}
	query := c.r.URL.Query()
	report, err := c.runImport(query)
	if invalid, ok := errors.AsType[*definitions.Invalid](err); ok {
		writeJSON(c.w, http.StatusBadRequest,
			invalidDefinitions{errorBody{"bad_request", invalid.Error()}, invalid.Problems})
		return nil
	}
	if err != nil {
		return definitionsError(err)
	}
	if !report.DryRun && len(report.Shovels) > 0 {
		c.awaitBindings(func(p *fsm.ParameterInfo) bool { return report.Shovels[[2]string{p.Vhost.Name, p.Name}] })
	}
	if report.DryRun || queryFlag(query, "report") || len(report.Skipped)+len(report.Warnings) > 0 {
		return c.ok(report)
	}
	return c.done(http.StatusNoContent)
}

func (c *call) runImport(query url.Values) (*definitions.Report, error) {
	vhost, err := c.definitionsVhost()
	if err != nil {
		return nil, err
	}
	file, err := c.definitionsFile()
	if err != nil {
		return nil, err
	}
	importer, err := c.Broker.ImportAs(c.ctx, c.identity, c.client())
	if err != nil {
		return nil, err
	}
	defer importer.Close()
	document, err := definitions.Parse(definitions.File{Data: file})
	if err != nil {
		return nil, err
	}
	return definitions.Import(c.ctx, importer, document,
		definitions.Options{Vhost: vhost, DryRun: queryFlag(query, "dry_run")})
}

// definitionsFile returns the request body, or the field "file" if the body is a multipart form.
func (c *call) definitionsFile() ([]byte, error) {
	data, err := c.rawBody()
	kind, parameters, _ := mime.ParseMediaType(c.r.Header.Get("Content-Type"))
	if err != nil || kind != "multipart/form-data" {
		return data, err
	}
	var file []byte
	for form := multipart.NewReader(bytes.NewReader(data), parameters["boundary"]); ; {
		part, err := form.NextPart()
		if err == nil && part.FormName() == "file" {
			if file != nil {
				return nil, badRequest("the form has more than one field named file; send one file at a time")
			}
			file, err = io.ReadAll(part)
		}
		if err == io.EOF && file != nil {
			return file, nil
		}
		if err != nil {
			return nil, badRequest("the body must be a complete multipart form with a field named file")
		}
	}
}

// definitionsError maps the errors of an import or export. Status 503 tells a client to try again.
func definitionsError(err error) error {
	if interrupted, ok := errors.AsType[*definitions.Interrupted](err); ok {
		if code := broker.AsError(interrupted.Cause).Code; code < broker.NotLeader { // a command was refused
			return &httpError{http.StatusConflict, errorBody{"conflict", err.Error()}}
		}
		return &httpError{http.StatusServiceUnavailable, errorBody{"service_unavailable", err.Error()}}
	}
	switch {
	case errors.Is(err, definitions.ErrNoVhost):
		return badRequest("vhost_not_found")
	case errors.Is(err, context.DeadlineExceeded):
		return badRequest("checking the definitions took longer than %v, so nothing was imported; "+
			"split the file, or give password hashes in place of passwords", definitionsTimeout)
	}
	return err
}
