package definitions

import (
	"context"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/internal/auth/password"
	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/fsm"
)

// planner turns a document into the changes that import it.
type planner struct {
	ctx      context.Context
	document *Document
	draft    fsm.Draft // the state after the changes so far
	vhost    string    // the vhost that receives all entries, or "" for a whole import
	accounts
	setsTracing bool
	shovels     map[[2]string]bool // see Report
	links       notes              // likewise
	defaults    broker.Defaults    // zero without a cluster

	// assume makes the planner create the users and vhosts that entries refer to, so that a document
	// can be checked without knowing the cluster.
	assume bool

	// ownExport means that Warren wrote the document, so its objects existed whatever their limits.
	ownExport bool
	lifted    []liftedLimit // limits that are removed until such objects are planned
	policies  []pendingPolicy
	reviews   []func() // run once all objects are planned; see review

	findings
	counts  map[string]*Counts
	changes []broker.Change
	err     error // a failure that is not the document's

	broken        map[reference]bool // entries with problems, whose dependants are not reported too
	unserved      map[reference]bool // queues and exchanges that were skipped
	limited       map[reference]bool // vhost limits that an entry has set
	streamDefault map[string]bool    // vhosts whose default type stream needs a higher feature level
	origins       map[string]bool    // vhosts that the entries name in an import for one vhost

	exported map[uint64]map[bindingIdentity]bool // by vhost; see isExported
	vacant   map[reference]bool                  // see vacantTies
}

// reference identifies an entry.
type reference struct {
	section     section
	vhost, name string
}

func newPlanner(ctx context.Context, d *Document, draft fsm.Draft, vhost string) *planner {
	p := &planner{ctx: ctx, document: d, draft: draft, vhost: vhost, counts: map[string]*Counts{},
		broken: map[reference]bool{}, unserved: map[reference]bool{}, limited: map[reference]bool{},
		streamDefault: map[string]bool{}, origins: map[string]bool{}, shovels: map[[2]string]bool{},
		exported: map[uint64]map[bindingIdentity]bool{}}
	p.vacant = vacantTies(draft)
	p.hasher = password.NewHasher()
	p.problems.limit, p.skipped.limit, p.warnings.limit, p.links.limit = maxProblems, maxNotes, maxNotes, maxNotes
	for _, s := range sections {
		p.counts[s.name] = new(Counts)
	}
	return p
}

// plan plans all entries. Its error is an *Invalid if the document has problems.
func (p *planner) plan() error {
	for _, problem := range p.document.problems {
		p.problems.add(problem)
	}
	var vhostEntries []*entry
	for _, root := range p.document.roots {
		vhostEntries = append(vhostEntries, p.planRoot(root)...)
	}
	if p.vhost == "" {
		p.each(globalParameters, p.planGlobalParameter, "name")
		p.planUsers()
		vhostEntries = p.createVhosts()
		p.each(permissions, p.planPermission, "vhost", "user")
		p.each(topicPermissions, p.planTopicPermission, "vhost", "user", "exchange")
	} else {
		p.skipClusterSections()
	}
	p.planContents(vhostEntries)
	if err := p.ctx.Err(); err != nil {
		return err
	}
	if p.err != nil {
		return p.err
	}
	return p.problems.invalid()
}

// planContents plans the settings and contents of vhosts. Limits precede the queues that they
// limit. Queues that state their type precede the settings, so that a new default type does not
// change them. Shovels come last, because they declare the queues that they do not find.
func (p *planner) planContents(vhostEntries []*entry) {
	var shovels, untyped []*entry
	p.eachOrLater(parameters, &shovels, p.planParameter, "vhost", "component", "name")
	for _, e := range vhostEntries {
		p.planVhostLimits(e)
	}
	p.planPolicies()
	p.each(exchanges, p.planExchange)
	p.eachOrLater(queues, &untyped, p.planTypedQueue)
	for _, e := range vhostEntries {
		p.planVhostSettings(e)
		p.finish(e)
	}
	p.resume(untyped, p.planQueue)
	p.each(bindings, p.planBinding)
	p.resume(shovels, p.planStoredParameter)
	p.restoreLimits()
	for _, review := range p.reviews {
		review()
	}
}

// review adds the warnings about an entry's arguments, once the objects that they name are planned.
func (p *planner) review(e *entry, arguments []byte, check func(diagnosis.Declaration) []string) {
	if !e.ok() || len(arguments) == 0 {
		return
	}
	note := e.note(e.at, "")
	p.reviews = append(p.reviews, func() {
		v, _ := p.draft.Vhost(note.Vhost)
		for _, note.Reason = range check(diagnosis.Declaration{Arguments: jsontable.Decode(arguments),
			HasExchange: func(name string) bool { _, found := p.draft.Exchange(v.Number, name); return found },
			HasQueue:    func(name string) bool { _, found := p.draft.Queue(v.Number, name); return found }}) {
			p.warnings.add(note)
		}
	})
}

// planRoot checks the top object of a file. In an import for one vhost, that object may hold the
// vhost's settings, and is then returned as an entry.
func (p *planner) planRoot(root value) (vhostEntries []*entry) {
	e := &entry{findings: &p.findings}
	e.object = e.open(root, "the file")
	e.ignore(headerKeys...)
	if product := e.get("product_name"); product.isText() && product.text() == productName {
		p.ownExport = true
	}
	p.reportNotes(e.get(ownNotes))
	for _, s := range sections {
		e.ignore(s.name)
	}
	if p.vhost != "" && slices.ContainsFunc(e.members, func(m member) bool { return slices.Contains(vhostKeys, m.key) }) {
		e.ignore(vhostKeys...)
		e.section.kind, e.name = vhosts.kind, p.vhost
		vhostEntries = append(vhostEntries, e)
	}
	for _, m := range e.unknown() {
		p.warnings.add(Note{at: m.value, Path: m.key, Kind: "section", Name: m.key,
			Reason: "Warren does not know this section, and ignores it"})
		e.ignore(m.key)
	}
	return vhostEntries
}

func (p *planner) skipClusterSections() {
	for _, s := range clusterSections {
		p.each(s, func(e *entry) {
			e.name = e.text("name", e.text("user", ""))
			e.skip("an import for one vhost does not take %s; import the whole file", s.name)
		})
	}
}

// each plans the entries of a section. Of the entries that agree in all of the keys named by
// identity, only the last is planned, so that importing the document again changes nothing.
func (p *planner) each(s section, plan func(*entry), identity ...string) {
	p.eachOrLater(s, nil, func(e *entry) bool { plan(e); return true }, identity...)
}

// eachOrLater is like each, but appends the entries that plan has not finished to later.
func (p *planner) eachOrLater(s section, later *[]*entry, plan func(*entry) (done bool), identity ...string) {
	items := p.document.entries[s]
	last := map[string]int{}
	if len(identity) > 0 {
		for n, it := range items {
			last[p.identify(it.value, identity)] = n
		}
	}
	for n, it := range items {
		if p.ctx.Err() != nil {
			return
		}
		e := &entry{findings: &p.findings, section: s, index: it.index}
		switch e.at = it.value; {
		case !it.isObject():
			e.fail("a %s must be an object", s.kind)
		case len(it.raw()) > maxEntryBytes && it.compactLen() > maxEntryBytes:
			e.fail("a %s must be at most %d MiB long", s.kind, maxEntryBytes>>20)
		default:
			e.object = e.open(it.value, "a "+s.kind)
		}
		switch {
		case !e.ok():
		case len(identity) > 0 && last[p.identify(it.value, identity)] != n:
			e.vhost, e.name = e.text("vhost", ""), e.text("name", e.text("user", ""))
			e.skip("a later entry defines the same %s", s.kind)
		case !plan(e):
			*later = append(*later, e)
			continue
		}
		p.finish(e)
	}
}

// identify returns a text that is equal for entries that agree in the given keys.
func (p *planner) identify(v value, keys []string) string {
	parts := make([]string, len(keys))
	if v.isObject() {
		for key, child := range v.members() {
			if at := slices.Index(keys, key); at >= 0 && (key != "vhost" || p.vhost == "") {
				parts[at] = child.text()
			}
		}
	}
	return strings.Join(parts, "\x00")
}

// resume finishes entries that were postponed.
func (p *planner) resume(entries []*entry, plan func(*entry)) {
	for _, e := range entries {
		plan(e)
		p.finish(e)
	}
}

// finish counts an entry, unless it is pending.
func (p *planner) finish(e *entry) {
	if e.pending {
		return
	}
	if e.ok() {
		e.warnOfUnknownKeys()
	}
	counts := p.counts[e.section.name]
	if counts == nil { // the top object of a file
		counts = p.counts[vhosts.name]
	}
	switch e.outcome {
	case unchanged:
		counts.Unchanged++
	case updated:
		counts.Updated++
	case created:
		counts.Created++
	case skipped:
		counts.Skipped++
	case failed:
		p.broken[reference{e.section, e.vhost, e.name}] = true
	}
}

// locate sets the entry's vhost, and returns the vhost's number in the draft. The entry fails if
// there is no such vhost.
func (p *planner) locate(e *entry) uint64 {
	if e.vhost = e.text("vhost", ""); p.vhost != "" {
		if e.vhost != "" && !p.origins[e.vhost] {
			if p.origins[e.vhost] = true; len(p.origins) == 2 {
				e.warn("the file has entries of several vhosts, and all are imported into vhost %q", p.vhost)
			}
		}
		e.vhost = p.vhost
	}
	if p.assume && e.vhost != "" {
		p.draft.Try(fsm.PutVhost{Name: e.vhost})
	}
	v, found := p.draft.Vhost(e.vhost)
	switch {
	case found:
	case e.vhost == "":
		e.fail(`the key "vhost" is missing; import the export of one vhost into a named vhost`)
	case p.broken[reference{section: vhosts, name: e.vhost}]:
		e.outcome = failed
	default:
		e.failAt(e.get("vhost"), "vhost %.255q does not exist; create it or add it to the section vhosts", e.vhost)
	}
	return v.Number
}

// try applies a command to the draft and, if that changes anything, adds it to the plan.
func (p *planner) try(vhost string, command func(vhost uint64) fsm.Command) (r fsm.Result, changed bool) {
	v, _ := p.draft.Vhost(vhost)
	r, changed = p.draft.Try(command(v.Number))
	for r.Code == fsm.PreconditionFailed && p.liftLimit(v, r.Message) {
		r, changed = p.draft.Try(command(v.Number))
	}
	if changed {
		p.changes = append(p.changes, broker.Change{Vhost: vhost, Command: command})
	}
	return r, changed
}

// change is like try, and records the result as the entry's outcome. It does nothing for an entry
// that has failed or is skipped.
func (p *planner) change(e *entry, vhost string, command func(vhost uint64) fsm.Command) {
	if e.ok() {
		e.record(p.try(vhost, command))
	}
}

func (e *entry) record(r fsm.Result, changed bool) {
	switch {
	case r.Code != fsm.OK:
		e.fail("%s", withoutCode(r.Message))
	case r.Created:
		e.outcome = max(e.outcome, created)
	case changed:
		e.outcome = max(e.outcome, updated)
	}
}

// always returns a command that does not depend on the number of a vhost.
func always(c fsm.Command) func(uint64) fsm.Command { return func(uint64) fsm.Command { return c } }

// withoutCode removes the name of the reply code, such as "NOT_FOUND - ", from a refusal.
func withoutCode(message string) string {
	if code, text, ok := strings.Cut(message, " - "); ok && code == strings.ToUpper(code) {
		return text
	}
	return message
}
