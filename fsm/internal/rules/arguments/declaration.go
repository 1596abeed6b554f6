package arguments

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// Queue is the declaration of a queue, with everything else that decides its meaning.
type Queue struct {
	*command.PutQueue
	VhostName   string
	DefaultType string // of the vhost
	Level       uint16 // the cluster's feature level
	Exists      bool
	Current     []byte // the arguments of the existing queue
}

// CheckNew validates the declaration of a queue that does not exist, and returns the result of Resolve.
func (c *Queue) CheckNew() (resolved []byte, r command.Result) {
	resolved, defaulted := c.Resolve()
	fields, _ := table.Parse(resolved, nil)
	r, remedy := c.checkArguments(fields)
	if r.Code == command.OK {
		return resolved, c.checkDeduplication(fields)
	}
	if defaulted == "quorum" || defaulted == "stream" {
		r.Message += " (" + defaulted + " is the vhost's default queue type)"
	}
	r.Message += remedy
	return nil, r
}

// CheckEquivalent refuses arguments that differ from those of the existing queue.
func (c *Queue) CheckEquivalent() command.Result {
	received, current := c.parse()
	if name := firstInequivalent(received, current, c.Level); name != "" {
		return c.inequivalent(name, received, current)
	}
	return command.Result{}
}

func (c *Queue) parse() (received, current []table.Field) {
	resolved, _ := c.Resolve()
	received, _ = table.Parse(resolved, nil)
	current, _ = table.Parse(c.Current, nil)
	return received, current
}

func (c *Queue) invalid(kind, name, detail string) command.Result {
	return command.Invalid("invalid %s '%s' for queue '%s' in vhost '%s'%s", kind, name, c.Name, c.VhostName, detail)
}

func (c *Queue) inequivalent(name string, received, current []table.Field) command.Result {
	is, was := table.DescribeBoth(table.Find(received, name), table.Find(current, name))
	return Inequivalent(name, "queue", c.Name, c.VhostName, is, was)
}

// checkArguments validates the arguments and flags of a new queue. The remedy belongs at the end of the
// refusal, so that the text begins as in earlier releases.
func (c *Queue) checkArguments(fields []table.Field) (r command.Result, remedy string) {
	lenient := c.Level >= feature.LenientDeclare
	types, typeName := DeclaredTypes(fields), "classic"
	if types == Stream && c.Level < feature.Streams {
		return c.invalid("arg", "x-queue-type", `: "unsupported queue type 'stream'"`), ""
	}
	if types&Classic == 0 {
		typeName = string(table.Find(fields, "x-queue-type").Value)
		if strings.HasPrefix(c.Name, "amq.gen-") {
			return command.Invalid("Cannot declare a server-named queue for type rabbit_%s_queue", typeName), ""
		}
	}
	if f := table.Find(fields, "x-dead-letter-exchange"); f != nil && f.Tag != 'S' {
		return command.Invalid("invalid type '%s' for arg '%s' in queue '%s' in vhost '%s'",
			f.TypeName(), f.Name, c.Name, c.VhostName), ""
	}
	if f := table.Find(fields, "x-queue-type"); f != nil {
		if reason := queueArguments[0].validate(f, fields); reason != "" {
			return c.invalid("arg", f.Name, ": "+reason), suggestValue(f, fields)
		}
	}
	for i := range queueArguments {
		a := &queueArguments[i]
		if a.types&types == 0 && table.Find(fields, a.name) != nil && !(lenient && a.isRecent()) {
			return c.invalid("arg", a.name, " of queue type rabbit_"+typeName+"_queue"), ""
		}
	}
	for i := range queueArguments {
		a := &queueArguments[i]
		if f := table.Find(fields, a.name); f != nil && !(lenient && a.toleratesValue(f)) {
			if reason := a.validate(f, fields); reason != "" {
				return c.invalid("arg", a.name, ": "+reason), suggestValue(f, fields)
			}
		}
	}
	switch {
	case types&Classic != 0:
	case c.AutoDelete:
		return c.invalid("property", "auto-delete", ""), ""
	case c.Exclusive:
		return c.invalid("property", "exclusive-owner", ""), ""
	case !c.Durable:
		return c.invalid("property", "non-durable", ""), ""
	case types == Stream:
		return c.checkStream(fields), ""
	}
	return command.Result{}, ""
}

// firstInequivalent returns the name of the first argument in which a redeclaration differs from
// the existing queue, or "". It ignores arguments that do not apply to the queue's type, and treats
// a missing x-queue-type as classic.
func firstInequivalent(received, current []table.Field, level uint16) string {
	types, lenient := DeclaredTypes(current), level >= feature.LenientDeclare
	for i := range queueArguments {
		a := &queueArguments[i]
		// Some clients of the stream protocol always send a locator, which has no effect.
		if a.types&types == 0 || types == Stream && a.name == "x-queue-leader-locator" && level >= feature.StreamProtocol {
			continue
		}
		x, y := table.Find(received, a.name), table.Find(current, a.name)
		if a.name == "x-queue-type" && isClassic(x) && isClassic(y) || lenient && a.toleratesChange(types, y) {
			continue
		}
		if !sameArgument(x, y) && !(level >= feature.ArgumentValues && sameMeaning(x, y)) {
			return a.name
		}
	}
	// Other queue types store this argument unchecked.
	if name := "x-initial-cluster-size"; types == Stream && !sameArgument(table.Find(received, name), table.Find(current, name)) {
		return name
	}
	return ""
}

// sameMeaning reports whether two values of an argument, which may be nil, differ only in spelling.
func sameMeaning(x, y *table.Field) bool {
	switch {
	case x == nil || y == nil:
	case x.Name == "x-max-age":
		return isInterval(x) && intervalOf(x) == intervalOf(y)
	case x.Name == "x-queue-leader-locator":
		balanced := isOneOf("balanced", "random", "least-leaders", "min-masters")
		return balanced(x) && balanced(y)
	}
	return false
}

func isClassic(f *table.Field) bool { return f == nil || f.Tag == 'S' && string(f.Value) == "classic" }

func sameArgument(a, b *table.Field) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Equal(b)
}

// Inequivalent refuses a redeclaration in which an argument or a flag differs. The wording is protocol:
// federation links, STOMP and AMQP 1.0 match it.
func Inequivalent(argument, kind, name, vhost, received, current string) command.Result {
	return command.Invalid("inequivalent arg '%s' for %s '%s' in vhost '%s': received %s but current is %s",
		argument, kind, name, vhost, received, current)
}
