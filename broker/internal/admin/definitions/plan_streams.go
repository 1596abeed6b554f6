package definitions

import (
	"fmt"
	"reflect"

	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/fsm"
)

func (p *planner) hasStreams() bool { return p.draft.FeatureLevel() >= fsm.LevelStreams }

// whyNoStreams returns the cause and the remedy for a cluster without streams.
func (p *planner) whyNoStreams() string {
	return fmt.Sprintf("streams need feature level %d, but the cluster is at level %d: upgrade every node, "+
		"unset --max-feature-level and import the file again", fsm.LevelStreams, p.draft.FeatureLevel())
}

// dropInvalidMaxAge removes an invalid max-age from the definition of the policy c, with a warning.
// Clusters below fsm.LevelStreams store any value, and their exports and startup files must stay
// valid. It returns true if the policy is stored with that very definition, and so needs no change.
func (p *planner) dropInvalidMaxAge(e *entry, c fsm.PutPolicy, definition map[string]any) (stored bool) {
	const key = "max-age"
	value, given := definition[key]
	text, _ := value.(string)
	if _, valid := fsm.ParseInterval(text); valid || !given || !e.ok() {
		return false
	}
	e.warn("%s has no effect: %.60q is not a number followed by Y, M, D, h, m or s", key, fmt.Sprint(value))
	v, _ := p.draft.Vhost(e.vhost)
	old, exists := p.draft.Policy(v.Number, false, c.Name)
	encoded, err := jsontable.Encode(definition)
	delete(definition, key)
	if exists && err == nil && old.Pattern == c.Pattern && old.ApplyTo == c.ApplyTo && old.Priority == c.Priority &&
		reflect.DeepEqual(jsontable.Decode(old.Definition), jsontable.Decode(encoded)) {
		return true
	}
	if len(definition) == 0 {
		e.skip("its only key, %s, is invalid", key)
	}
	return false
}
