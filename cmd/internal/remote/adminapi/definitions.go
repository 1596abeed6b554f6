package adminapi

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// definitionsTimeout is the least limit for one attempt to import or export definitions.
const definitionsTimeout = 6 * time.Minute

// Sections names the sections of a definitions file, in the order of their import.
var Sections = []string{"global_parameters", "users", "vhosts", "permissions", "topic_permissions",
	"policies", "queues", "exchanges", "bindings", "parameters"}

// Report is the outcome of an import into Warren.
type Report struct {
	DryRun   bool              `json:"dry_run"`
	Counts   map[string]Counts `json:"counts"`          // by section
	Links    []Note            `json:"links,omitempty"` // that begin to take messages from another broker
	Losses   []string          `json:"losses,omitzero"` // what the import does to stored messages; nil if unknown
	Skipped  []Note            `json:"skipped"`
	Warnings []Note            `json:"warnings"`
}

// Total adds up the counts of all sections.
func (r Report) Total() (t Counts) {
	for _, c := range r.Counts {
		t = Counts{t.Created + c.Created, t.Updated + c.Updated, t.Unchanged + c.Unchanged, t.Skipped + c.Skipped}
	}
	return t
}

// Counts tells what became of the entries of one section.
type Counts struct {
	Created   int `json:"created"`
	Updated   int `json:"updated"`
	Unchanged int `json:"unchanged"`
	Skipped   int `json:"skipped"`
}

// Note is a remark on one entry of a definitions file.
type Note struct {
	Path   string `json:"path"` // such as queues[3]
	Line   int    `json:"line"`
	Column int    `json:"column"`
	Kind   string `json:"kind"` // such as queue
	Vhost  string `json:"vhost"`
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// String names the entry and gives the reason, without the position.
func (n Note) String() string {
	switch {
	case n.Name == "" && n.Path == "":
		return n.Reason
	case n.Name == "":
		return n.Path + ": " + n.Reason
	case n.Vhost == "":
		return fmt.Sprintf("%s %q: %s", n.Kind, n.Name, n.Reason)
	}
	return fmt.Sprintf("%s %q in vhost %q: %s", n.Kind, n.Name, n.Vhost, n.Reason)
}

// Export returns the definitions of a vhost, or of the whole cluster if vhost is "".
func (c *Client) Export(ctx context.Context, vhost string) (file []byte, err error) {
	err = c.forDefinitions().Get(ctx, definitionsPath(vhost), &file)
	return file, err
}

// Import sends definitions to Warren, for one vhost or, if vhost is "", for the whole cluster. An
// invalid file yields an *Error with Problems.
func (c *Client) Import(ctx context.Context, vhost string, file []byte, dryRun bool) (r Report, err error) {
	c = c.forDefinitions()
	query, send := "?report=true", c.Change
	if dryRun {
		query, send = "?dry_run=true", c.Do
	}
	err = send(ctx, http.MethodPost, definitionsPath(vhost)+query, file, &r)
	return r, err
}

func (c *Client) forDefinitions() *Client {
	return c.WithTimeout(max(c.config.Timeout, definitionsTimeout))
}

func definitionsPath(vhost string) string {
	if vhost == "" {
		return Path("definitions")
	}
	return Path("definitions", vhost)
}
