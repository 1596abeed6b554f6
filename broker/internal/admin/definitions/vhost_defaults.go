package definitions

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/fsm"
)

// VhostDefaults lists the limits and operator policies of new vhosts.
type VhostDefaults []vhostDefault

type vhostDefault struct {
	Vhosts string            `json:"vhosts"` // a pattern
	Limits map[string]*int64 `json:"limits"`
	Policy *struct {
		Name       string         `json:"name"`
		Pattern    string         `json:"pattern"`
		ApplyTo    string         `json:"apply-to"`
		Definition map[string]any `json:"definition"`
	} `json:"operator_policy"`

	selects    *fsm.Pattern
	definition []byte
}

// ParseVhostDefaults reads and checks a JSON list.
func ParseVhostDefaults(text string) (list VhostDefaults, err error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	decoder.UseNumber()
	err = decoder.Decode(&list)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
		return nil, fmt.Errorf("%s cannot have the %s that ends at byte %d", wrong.Field, wrong.Value, wrong.Offset)
	} else if err != nil || decoder.More() {
		return nil, fmt.Errorf("must be one JSON list: %w", cmp.Or(err, errors.New("text follows it")))
	}
	draft, err := blankDraft()
	for n := 0; n < len(list) && err == nil; n++ {
		if err = list[n].compile(draft); err != nil {
			err = fmt.Errorf("entry %d: %w", n+1, err)
		}
	}
	return list, err
}

func (d *vhostDefault) compile(blank fsm.Draft) (err error) {
	maps.DeleteFunc(d.Limits, func(_ string, value *int64) bool { return value == nil })
	if d.selects, err = fsm.CompilePattern(d.Vhosts); err == nil && d.Policy != nil {
		d.definition, err = jsontable.Encode(d.Policy.Definition)
	}
	if err != nil {
		return err
	}
	v, _ := blank.Vhost("/")
	for _, change := range d.changes(v.Name) {
		if r, _ := blank.Try(change.Command(v.Number)); r.Code != fsm.OK {
			return errors.New(withoutCode(r.Message))
		}
	}
	return nil
}

func (d *vhostDefault) changes(name string) (list []broker.Change) {
	if p := d.Policy; p != nil {
		list = append(list, broker.Change{Vhost: name, Command: func(vhost uint64) fsm.Command {
			return fsm.PutPolicy{Vhost: vhost, Operator: true, Name: p.Name, Pattern: cmp.Or(p.Pattern, ".*"),
				ApplyTo: cmp.Or(p.ApplyTo, "all"), Definition: d.definition}
		}})
	}
	for _, limit := range slices.Sorted(maps.Keys(d.Limits)) {
		list = append(list, broker.Change{Vhost: name, Command: func(vhost uint64) fsm.Command {
			return fsm.PutLimit{Vhost: vhost, Name: limit, Value: *d.Limits[limit]}
		}})
	}
	return list
}

// Changes returns the policies of all entries that match a vhost, and the limits of the first such
// entry that has any.
func (l VhostDefaults) Changes(vhost string) (changes []broker.Change) {
	limited := false
	for _, d := range l {
		if !d.selects.MatchString(vhost) {
			continue
		}
		if limited {
			d.Limits = nil
		}
		limited = limited || len(d.Limits) > 0
		changes = append(changes, d.changes(vhost)...)
	}
	return changes
}
