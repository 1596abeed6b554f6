package policy

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// effect is a sentence about an object, whose name goes between start and end.
type effect struct {
	kind             effectKind
	start, noun, end string
}

// effectKind orders the sentences.
type effectKind uint8

const (
	displaced effectKind = iota
	lost
	gained
	ignored
	slowed
	uncombined
	effectKinds
)

// maxQuotedRunes keeps a sentence short enough for an HTTP header.
const maxQuotedRunes = 40

func shorten(text string) string {
	if runes := []rune(text); len(runes) > maxQuotedRunes {
		return string(runes[:maxQuotedRunes]) + "..."
	}
	return text
}

func quote(name string) string { return strconv.Quote(shorten(name)) }

func (p *Policy) label() string {
	if p.operator {
		return "operator policy " + quote(p.name)
	}
	return "policy " + quote(p.name)
}

// is reports whether p and o, which may be nil, are versions of one policy.
func (p *Policy) is(o *Policy) bool { return o != nil && p.operator == o.operator && p.name == o.name }

func (p *Policy) fields() []table.Field {
	fields, _ := table.Parse(p.definition, nil)
	return fields
}

// hasValue reports whether fields has a setting with the name and value of f.
func hasValue(fields []table.Field, f *table.Field) bool {
	own := table.Find(fields, f.Name)
	return own != nil && own.Text() == f.Text()
}

// source returns the policy that an effective setting comes from.
func (g *Effective) source(f *table.Field) *Policy {
	first, second := g.selection.users()
	for _, p := range []*Policy{first, second} {
		if p != nil && hasValue(p.fields(), f) {
			return p
		}
	}
	return g.selection[operatorClass]
}

// comparison collects the effects of a change on the objects in one situation.
type comparison struct {
	situation
	changed *Policy // the new version, or the deleted policy
	was, is arguments.Usage
	effects []effect
}

func (p *Preview) compare(s situation) outcome {
	c := comparison{situation: s, changed: p.change.after,
		was: s.before.Settings().Usage(s.Traits), is: s.after.Settings().Usage(s.Traits)}
	if c.changed == nil {
		c.changed = p.change.before
	}
	if s.selected {
		c.noteRivals()
	}
	c.noteLost()
	c.noteGained()
	c.noteIgnored()
	c.noteSlowed()
	if p.combining && s.selected && !s.Exchange && !s.Stream {
		c.noteUncombined()
	}
	if s.Exchange || s.before == s.after {
		return outcome{effects: c.effects}
	}
	return outcome{c.effects, new(c.is.Rules)}
}

func (c *comparison) add(kind effectKind, start, end string) {
	noun := "queue"
	if c.Exchange {
		noun = "exchange"
	}
	c.effects = append(c.effects, effect{kind, start, noun, end})
}

// noteRivals names the policies that take precedence over the new one, or over some of its keys.
func (c *comparison) noteRivals() {
	own := arguments.Definition{Fields: c.changed.fields()}
	if winner := c.after.selected()[c.changed.class]; winner != c.changed {
		if winner != nil && (!c.Exchange || len(own.Usage(c.Traits).Acting) > 0) {
			c.add(displaced, fmt.Sprintf("%s applies instead of %s to", winner.label(), quote(c.changed.name)), "")
		}
		return
	}
	for _, f := range c.is.Acting {
		if !c.changed.operator && table.Find(own.Fields, f.Name) != nil && !hasValue(own.Fields, &f) {
			c.add(displaced, fmt.Sprintf("%s overrides %s with %s for", c.after.source(&f).label(), f.Name, shorten(f.Text())), "")
		}
	}
}

func (c *comparison) noteLost() {
	settings := map[string][]string{}
	for _, f := range c.was.Acting {
		from, now := c.before.source(&f), table.Find(c.is.Acting, f.Name)
		// The policy has a new value for the key, or is an operator policy whose limit is no longer
		// reached.
		remains := now != nil && (from.is(c.after.source(now)) || from == c.after.selection[operatorClass])
		if !remains && !hasValue(c.is.Acting, &f) && c.is.Ignored[f.Name] == "" {
			settings[from.label()] = append(settings[from.label()], f.Name+"="+shorten(f.Text()))
		}
	}
	c.addSettings(lost, "no longer gives", settings)
}

// noteGained names the settings that begin to act, other than those of the changed policy.
func (c *comparison) noteGained() {
	settings := map[string][]string{}
	for _, f := range c.is.Acting {
		from := c.after.source(&f)
		if !from.is(c.changed) && !(hasValue(c.was.Acting, &f) && from.is(c.before.source(&f))) {
			settings[from.label()] = append(settings[from.label()], f.Name+"="+shorten(f.Text()))
		}
	}
	c.addSettings(gained, "now gives", settings)
}

func (c *comparison) addSettings(kind effectKind, verb string, byPolicy map[string][]string) {
	for label, settings := range byPolicy {
		c.add(kind, fmt.Sprintf("%s %s %s to", label, verb, strings.Join(settings, ", ")), "")
	}
}

// noteIgnored names the ignored keys of the changed policy, and those that were not ignored before.
func (c *comparison) noteIgnored() {
	byReason := map[string][]string{}
	for _, key := range slices.Sorted(maps.Keys(c.is.Ignored)) {
		if c.was.Ignored[key] == "" || c.after.source(table.Find(c.after.Fields, key)).is(c.changed) {
			reason := c.is.Ignored[key]
			byReason[reason] = append(byReason[reason], key)
		}
	}
	for reason, keys := range byReason {
		verb := "has"
		if len(keys) > 1 {
			verb = "have"
		}
		c.add(ignored, fmt.Sprintf("%s %s no effect on", strings.Join(keys, ", "), verb), ": "+reason)
	}
}

// noteSlowed names the limits that a backlog can reach, if the change limits deliveries.
func (c *comparison) noteSlowed() {
	if !slices.ContainsFunc(c.is.Acting, func(f table.Field) bool {
		return arguments.SlowsDeliveries(f.Name) && (c.after.source(&f).is(c.changed) || !hasValue(c.was.Acting, &f))
	}) {
		return
	}
	const start = "with slower deliveries, the "
	rules, outcome := &c.is.Rules, "remove messages from"
	if rules.TTL >= 0 {
		c.add(slowed, fmt.Sprintf(start+"TTL of %d ms can %s", rules.TTL, outcome), "")
	}
	if rules.Refuses() {
		outcome = "refuse publishes to"
	}
	if rules.Length >= 0 {
		c.add(slowed, fmt.Sprintf(start+"length limit of %d messages can %s", rules.Length, outcome), "")
	}
	if rules.Bytes >= 0 {
		c.add(slowed, fmt.Sprintf(start+"length limit of %d bytes can %s", rules.Bytes, outcome), "")
	}
}

// noteUncombined gives the remedy if the new policy or its rival would combine but for its age.
func (c *comparison) noteUncombined() {
	winner, loser := c.after.selected()[ordinaryClass], c.changed
	if winner == c.changed {
		loser = c.before.selected()[ordinaryClass]
	}
	if c.changed.class != ordinaryClass || winner == nil || loser == nil || winner.is(loser) {
		return
	}
	for _, pair := range [][2]*Policy{{winner, loser}, {loser, winner}} {
		if arguments.OnlyForWorkQueues(pair[0].fields()) && !arguments.OnlyForWorkQueues(pair[1].fields()) {
			c.add(uncombined, pair[0].label()+" predates combined policies; if you delete it and set it again, both it and "+
				quote(pair[1].name)+" apply to", "")
		}
	}
}
