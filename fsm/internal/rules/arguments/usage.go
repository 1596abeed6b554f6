package arguments

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// Traits holds what decides how a queue or an exchange uses the keys of its policies.
type Traits struct {
	Arguments              []byte // a field table
	Exchange, Stream, MQTT bool
	Exempt                 bool // see Definition.ForClassicQueue
}

// Usage tells an operator which keys of its policies an object uses. It omits the keys that are
// meant for the other kind of object, and those that PolicyWarnings names. Apply does not depend on
// it.
type Usage struct {
	Acting  []table.Field
	Ignored map[string]string // the reason, by key
	Rules   Rules             // only for a queue
}

// Usage returns how an object uses the merged definition of its policies.
func (all Definition) Usage(o Traits) Usage {
	set := Settings{Policy: all.Fields}
	set.Arguments, _ = table.Parse(o.Arguments, nil)
	if o.Stream {
		set.Policy = all.ForStream().Fields
	} else if !o.Exchange && DeclaredTypes(set.Arguments) == Classic {
		set.Policy = all.ForClassicQueue(o.Exempt).Fields
	}
	u := Usage{Ignored: map[string]string{}}
	if !o.Exchange {
		u.Rules = set.Rules()
	}
	for _, f := range all.Fields {
		if !o.concerns(f) {
			continue
		}
		if reason := set.whyIgnored(&f, o, &u.Rules); reason != "" {
			u.Ignored[f.Name] = reason
		} else {
			u.Acting = append(u.Acting, f)
		}
	}
	return u
}

// concerns reports whether a policy key has an effect on any object of this kind.
func (o Traits) concerns(f table.Field) bool {
	if o.Exchange {
		return f.Name == "alternate-exchange" || strings.HasPrefix(f.Name, "deduplication-") || IsFederationKey(f)
	}
	k := findPolicyKey(f.Name)
	return k != nil && k.ignored == "" && f.Name != "alternate-exchange"
}

// whyIgnored returns "" if the key has an effect. s holds the keys that the object's type supports.
func (s *Settings) whyIgnored(f *table.Field, o Traits, rules *Rules) string {
	_, grouped := s.Text("x-group-key")
	fair := f.Name == "fair-key" || strings.HasSuffix(f.Name, "-per-key")
	switch supported := table.Find(s.Policy, f.Name) != nil; {
	case o.Stream && !supported:
		return "the queue is a stream"
	case o.Stream:
		return ""
	case !supported:
		return "the queue's type is classic"
	case f.Name == "max-age":
		return "the queue is not a stream"
	case o.MQTT && IsWorkQueueKey(f.Name):
		return "the queue belongs to MQTT"
	case grouped && (fair || strings.HasPrefix(f.Name, "max-length") || strings.HasPrefix(f.Name, "delayed-retry-")):
		return "the queue has message groups"
	case fair && rules.Limited():
		return "the queue has a length limit"
	case s.argumentWins(f):
		return "an argument of its declaration takes precedence"
	case f.Name == "dead-letter-strategy" && f.Text() == "at-least-once" && !rules.RetainDeadLetters:
		return "at-least-once needs a dead-letter exchange and overflow=reject-publish"
	}
	return ""
}

// argumentWins reports whether an argument gives a policy's setting another value.
func (s *Settings) argumentWins(f *table.Field) bool {
	argument := "x-" + f.Name
	if f.Name == "alternate-exchange" {
		argument = f.Name
	} else if !slices.ContainsFunc(queueArguments, func(a queueArgument) bool { return a.name == argument }) {
		return false
	}
	if n, ok := f.Integer(); ok {
		return s.Integer(argument) != max(n, -1)
	}
	text, _ := s.Text(argument)
	return text != string(f.Value)
}

// SlowsDeliveries reports whether a policy key limits the deliveries of a queue.
func SlowsDeliveries(name string) bool {
	return strings.HasPrefix(name, "delivery-rate") || strings.HasPrefix(name, "max-unacked")
}
