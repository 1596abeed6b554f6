package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/fsm"
)

// maxImportAttempts bounds how often an import is repeated without the entries that Warren refused.
// Removing an entry can invalidate those that refer to it, and the list of problems is bounded.
const maxImportAttempts = 20

// copier copies definitions from the source to Warren.
type copier struct {
	from                   *source
	to                     *broker
	overwrite, withShovels bool
	withFederation         bool

	seen    map[entryID]object // the source's entries that need no further import
	sent    map[entryID]bool   // entries of imports with an unknown outcome since the last successful one
	refused map[queueID]string // why Warren did not import a queue
	skipped map[string]bool    // labels of the entries that should have been imported, and were not

	upstreams []string // labels of the source's federation upstreams, as of the last plan
}

// change is a set of definitions to import.
type change struct {
	entries   definitions
	considers map[entryID]object // all of the source's entries, including those not in entries
	unchanged map[string]int     // by section
}

// plan returns the part of the source's definitions that Warren needs. It modifies d. Entries that
// an earlier change considered are left out, so that deleting them in Warren has a lasting effect.
func (c *copier) plan(ctx context.Context, d definitions, queues []*queue, r *remarks) (change, error) {
	ch := change{entries: d, considers: d.index()}
	exclude(d, queues, c.withShovels, r)
	c.withholdUpstreams(d, r)
	for _, n := range c.from.omitted {
		c.withhold(r, "The source's export omits it: "+n.Reason, label(sections[n.Section].kind, n.Vhost, n.Name))
	}
	for section := range d {
		d.remove(section, func(e object) bool { return c.seen[identify(section, e)] != nil })
	}
	adapt(d, c.from.overview, queues, r)
	warren, err := c.to.definitions(ctx)
	if err != nil {
		return ch, inWarren(err)
	}
	ch.unchanged = newMerge(warren, c.to.user, c.overwrite, r).reduce(d)
	c.withholdSent(d, warren, r)
	return ch, c.withholdDefaults(ctx, d, r)
}

// withhold reports an entry that should have been imported.
func (c *copier) withhold(r *remarks, reason, entry string) {
	r.skipped.add(reason, entry)
	c.skipped[entry] = true
}

// withholdDefaults removes the parameter for RabbitMQ's defaults if Warren has queues, whose bindings
// depend on the defaults that it has.
func (c *copier) withholdDefaults(ctx context.Context, d definitions, r *remarks) error {
	if !slices.ContainsFunc(d["global_parameters"], isDefaultsParameter) {
		return nil
	}
	queues, err := c.to.queues(ctx)
	if err != nil {
		return inWarren(err)
	}
	if len(queues) > 0 {
		d.remove("global_parameters", isDefaultsParameter)
		r.differences.add("Warren already has queues, so it keeps its own defaults. If MQTT topics have dots, give its "+
			"nodes the source's --mqtt-dots, which is separator for RabbitMQ.",
			label("global parameter", "", fsm.RabbitMQDefaultsParameter))
	}
	return nil
}

// withholdSent removes the entries that an interrupted import may have created and the operator may
// have deleted or changed since, if importing them again could grant access or discard messages.
func (c *copier) withholdSent(d, warren definitions, r *remarks) {
	if len(c.sent) == 0 {
		return
	}
	existing := warren.index()
	for _, section := range []string{"global_parameters", "users", "permissions", "topic_permissions", "policies", "parameters"} {
		d.remove(section, func(e object) bool {
			id := identify(section, e)
			if !c.sent[id] || section == "topic_permissions" && existing[id] == nil { // a new one only restricts
				return false
			}
			c.withhold(r, "The outcome of their import is unknown, and Warren now lacks them or has another version. "+
				"Run the command again to copy them.", describe(section, e))
			return true
		})
	}
}

// apply imports a change, or only tries it. An entry that Warren refuses is skipped and reported.
func (c *copier) apply(ctx context.Context, ch change, dryRun bool, r *remarks) (map[string]adminapi.Counts, error) {
	d := maps.Clone(ch.entries)
	removed := map[string]int{}
	report, err := c.send(ctx, d, dryRun)
	for range maxImportAttempts {
		invalid, ok := errors.AsType[*adminapi.Error](err)
		if !ok || !c.drop(d, invalid.Problems, removed, r) {
			break
		}
		report, err = c.send(ctx, d, dryRun)
	}
	if errors.Is(err, adminapi.ErrMayHaveChanged) {
		if c.sent == nil {
			c.sent = map[entryID]bool{}
		}
		for id := range d.index() {
			c.sent[id] = true
		}
	}
	if err != nil {
		return nil, inWarren(fmt.Errorf("import definitions: %w", err))
	}
	for _, n := range report.Skipped {
		c.skip(n, r)
	}
	for _, n := range report.Warnings {
		r.differences.add(n.Reason, subject(n)...)
	}
	counts := map[string]adminapi.Counts{}
	for _, section := range adminapi.Sections {
		n := report.Counts[section]
		n.Unchanged += ch.unchanged[section]
		n.Skipped += removed[section]
		counts[section] = n
	}
	if !dryRun {
		c.seen, c.sent = ch.considers, nil
	}
	return counts, nil
}

func (c *copier) send(ctx context.Context, d definitions, dryRun bool) (adminapi.Report, error) {
	file, err := d.encode()
	if file == nil {
		return adminapi.Report{}, err
	}
	return c.to.api.Import(ctx, "", file, dryRun)
}

// drop replaces the sections of d with copies that lack the entries with problems, and counts
// these in removed. It reports whether there were any.
func (c *copier) drop(d definitions, problems []adminapi.Note, removed map[string]int, r *remarks) (dropped bool) {
	invalid := map[string]adminapi.Note{}
	for _, p := range problems {
		entry, _, _ := strings.Cut(p.Path, "]")
		invalid[entry+"]"] = p
	}
	for _, section := range adminapi.Sections {
		var valid []object
		for i, e := range d[section] {
			if p, ok := invalid[fmt.Sprintf("%s[%d]", section, i)]; ok {
				c.skip(p, r)
				removed[section]++
				dropped = true
			} else {
				valid = append(valid, e)
			}
		}
		d[section] = valid
	}
	return dropped
}

func (c *copier) skip(n adminapi.Note, r *remarks) {
	r.skipped.add(n.Reason, subject(n)...)
	c.skipped[label(n.Kind, n.Vhost, n.Name)] = true
	if n.Kind == "queue" {
		c.refused[queueID{n.Vhost, n.Name}] = "Warren did not import the queue: " + n.Reason
	}
}

// subject returns the label of the entry that a note is about, if there is one.
func subject(n adminapi.Note) []string {
	if n.Kind == "" {
		return nil
	}
	return []string{label(n.Kind, n.Vhost, n.Name)}
}

// update imports what has been added to the source since the last import.
func (c *copier) update(ctx context.Context, queues []*queue, r *remarks) error {
	d, err := c.from.export(ctx, queues)
	if err != nil {
		return atSource(err)
	}
	ch, err := c.plan(ctx, d, queues, r)
	if err == nil {
		_, err = c.apply(ctx, ch, false, r)
	}
	if err != nil {
		return err
	}
	return c.notePolicies(ctx, queues, r)
}
