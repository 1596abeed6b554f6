package definitions

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm"
)

// Keys for what RabbitMQ would refuse under its own keys. RabbitMQ ignores them.
const (
	ownHash    = "warren_password_hash"
	ownLimits  = "warren_limits"
	ownUntyped = "warren_untyped"
)

// The values of delay_header.
const (
	delayAnyExchange = "any-exchange"
	delayByExchange  = "delayed-exchanges"
)

// vhostKeys are the keys that hold the settings and limits of a vhost.
var vhostKeys = []string{"description", "tags", "default_queue_type", "tracing", "protected_from_deletion",
	"delay_header", "trash_ms", "metadata", "limits", ownLimits}

// createVhosts plans the creation of vhosts, and returns their entries for the remaining steps.
func (p *planner) createVhosts() (entries []*entry) {
	granted := map[string]bool{}
	for _, it := range p.document.entries[permissions] {
		granted[p.identify(it.value, []string{"vhost", "user"})] = true
	}
	p.eachOrLater(vhosts, &entries, func(e *entry) (done bool) {
		e.name = e.label("name")
		creator := p.importer // as in RabbitMQ, a user who creates a vhost gets full access to it
		if p.isDefault(creator) || granted[e.name+"\x00"+creator] {
			creator = ""
		}
		create, rest := p.defaults.VhostCreation(p.draft.Machine, e.name, creator)
		p.change(e, "", always(create))
		if e.outcome == created {
			for _, c := range rest {
				p.change(e, e.name, c.Command)
			}
		}
		return !e.ok()
	}, "name")
	return entries
}

// planVhostSettings changes the settings that an entry names, at its top or under "metadata".
func (p *planner) planVhostSettings(e *entry) {
	v, _ := p.draft.Vhost(e.name)
	current := p.draft.VhostSettings(v.Number)
	s, metadata := current, e.child("metadata")
	if p.ownExport && e.outcome == created { // releases up to 0.6 leave out any-exchange
		s.DelayByExchange = false
	}
	for _, o := range []*object{&metadata, &e.object} {
		s.Description, s.Tags = o.text("description", s.Description), o.tags("tags", s.Tags)
		s.Tracing, s.Protected = o.flag("tracing", s.Tracing), o.flag("protected_from_deletion", s.Protected)
		switch kind := o.keyword("default_queue_type", ""); {
		case kind == "", kind == "undefined": // RabbitMQ exports "undefined" for a vhost without a default
		case kind == "stream" && !p.hasStreams():
			p.streamDefault[e.name] = true
		default:
			s.DefaultQueueType = kind
		}
		switch mode := o.keyword("delay_header", ""); mode {
		case "":
		case delayAnyExchange, delayByExchange:
			s.DelayByExchange = mode == delayByExchange
		default:
			e.failAt(o.get("delay_header"), "delay_header must be %s or %s", delayAnyExchange, delayByExchange)
		}
	}
	metadata.warnOfUnknownKeys()
	if p.streamDefault[e.name] {
		e.warn("the default queue type stream is ignored: %s", p.whyNoStreams())
	}
	p.setsTracing = p.setsTracing || s.Tracing && !current.Tracing
	if !s.Equal(current) {
		p.change(e, e.name, func(vhost uint64) fsm.Command { return fsm.PutVhostSettings{Vhost: vhost, Settings: s} })
	}
	if !e.has("trash_ms") {
		return
	}
	if ms := e.integer("trash_ms"); ms < 0 || ms > fsm.MaxTrashTime {
		e.failAt(e.get("trash_ms"), "trash_ms must be between 0 and %d", int64(fsm.MaxTrashTime))
	} else if uint64(ms) != p.draft.TrashTime(v.Number) {
		p.change(e, e.name, func(vhost uint64) fsm.Command { return fsm.PutTrashTime{Vhost: vhost, Time: uint64(ms)} })
	}
}

type limit struct {
	name  string
	value int64
}

// limits reads an object of limits. A null limit is absent.
func (e *entry) limits(o object) (list []limit) {
	for _, m := range o.members {
		if o.has(m.key) {
			list = append(list, limit{m.key, o.integer(m.key)})
		}
	}
	return list
}

func (p *planner) planVhostLimits(e *entry) {
	p.limitVhost(e, e.name, slices.Concat(e.limits(e.child("limits")), e.limits(e.child(ownLimits))))
}

// limitVhost sets the limits of a vhost that no earlier entry has set.
func (p *planner) limitVhost(e *entry, name string, limits []limit) {
	for _, l := range limits {
		if key := (reference{vhosts, name, l.name}); !p.limited[key] {
			p.limited[key] = true
			p.change(e, name, func(vhost uint64) fsm.Command {
				return fsm.PutLimit{Vhost: vhost, Name: l.name, Value: l.value}
			})
		}
	}
}

const maxQueues = "max-queues"

type liftedLimit struct {
	vhost string
	limit
}

// liftLimit removes the limit that a refusal names if Warren's own export has set it, and reports
// whether it did. A limit may be lowered below what already exists.
func (p *planner) liftLimit(v fsm.VhostInfo, refusal string) bool {
	end := refusal[strings.LastIndexAny(refusal, `'"`)+1:] // follows the quoted names
	for name, value := range p.draft.VhostLimits(v.Number).All {
		named := strings.Contains(end, name) || name == maxQueues && strings.HasSuffix(end, ") is reached")
		if named && p.ownExport && p.limited[reference{vhosts, v.Name, name}] {
			p.lifted = append(p.lifted, liftedLimit{v.Name, limit{name, value}})
			p.setLimit(v.Name, limit{name, -1})
			return true
		}
	}
	return false
}

func (p *planner) restoreLimits() {
	for _, l := range p.lifted {
		p.setLimit(l.vhost, l.limit)
	}
}

func (p *planner) setLimit(vhost string, l limit) {
	p.try(vhost, func(number uint64) fsm.Command { return fsm.PutLimit{Vhost: number, Name: l.name, Value: l.value} })
}
