package arguments

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// QueueTypes is a bit set of x-queue-type values. A queue declared without a type accepts the
// arguments of both classic and quorum queues, in any combination.
type QueueTypes uint8

// The queue types.
const (
	Classic QueueTypes = 1 << iota
	Quorum
	Stream
)

// DeclaredTypes returns the queue types selected by the x-queue-type argument.
func DeclaredTypes(fields []table.Field) QueueTypes {
	if f := table.Find(fields, "x-queue-type"); f != nil && f.Tag == 'S' {
		switch string(f.Value) {
		case "classic":
			return Classic
		case "quorum":
			return Quorum
		case "stream":
			return Stream
		}
	}
	return Classic | Quorum
}

// defaultType returns the x-queue-type that a declaration without one gets from its vhost, or "" if
// it stays without a type.
func (c *Queue) defaultType(fields []table.Field) string {
	kind := c.DefaultType
	current, _ := table.Parse(c.Current, nil)
	switch {
	case c.Exists && DeclaredTypes(current)&Classic != 0:
		return "" // a queue from before the default changed can still be declared as it was then
	case (kind == "quorum" || kind == "stream") && c.Durable && !c.Exclusive && !c.AutoDelete:
		return kind
	case kind == "" || slices.ContainsFunc(fields, refusedByClassic):
		return ""
	}
	return "classic"
}

// refusedByClassic reports whether f is valid on a queue without a type, but not on a classic one.
func refusedByClassic(f table.Field) bool {
	a := findQueueArgument(f.Name)
	return a != nil && a.types == Quorum && !a.isRecent()
}

// isUndefinedType reports whether f is the x-queue-type that some RabbitMQ versions store and export
// for a queue that was declared without one, or the empty one that some clients send.
func (c *Queue) isUndefinedType(f table.Field) bool {
	return f.Name == "x-queue-type" && f.Tag == 'S' &&
		(string(f.Value) == "undefined" || len(f.Value) == 0 && c.Level >= feature.ArgumentValues)
}

// Resolve returns the arguments that a declaration stands for: with the vhost's default type, and
// with integers in place of numbers that recent arguments give as text or floats. defaulted is the
// type that was added, if any.
func (c *Queue) Resolve() (arguments []byte, defaulted string) {
	if c.Level < feature.LenientDeclare {
		return c.Arguments, ""
	}
	fields, _ := table.Parse(c.Arguments, nil)
	fields = slices.DeleteFunc(fields, c.isUndefinedType)
	for i := range fields {
		if n, ok := disguisedInteger(&fields[i]); ok {
			arguments = table.AppendLong(arguments, fields[i].Name, n)
		} else {
			arguments = fields[i].Append(arguments)
		}
	}
	if table.Find(fields, "x-queue-type") == nil {
		if defaulted = c.defaultType(fields); defaulted != "" {
			arguments = table.AppendText(arguments, "x-queue-type", defaulted)
		}
	}
	return arguments, defaulted
}

// comparedWhenRelaxed lists the arguments in which a relaxed redeclaration must not differ.
var comparedWhenRelaxed = []string{"x-dead-letter-exchange", "x-dead-letter-routing-key", "x-expires", "x-max-length",
	"x-max-length-bytes", "x-single-active-consumer", "x-message-ttl"}

// StateType adds the default type to the declaration itself. With relaxed, it turns the declaration
// of a classic queue into one of the quorum queue that exists. Apply does not use it.
func (c *Queue) StateType(relaxed bool) {
	fields, valid := table.Parse(c.Arguments, nil)
	current, _ := table.Parse(c.Current, nil)
	switch resolved, defaulted := c.Resolve(); {
	case !valid: // Apply refuses it
	case relaxed && DeclaredTypes(current) == Quorum && isClassic(table.Find(fields, "x-queue-type")):
		compared := func(f table.Field) bool { return slices.Contains(comparedWhenRelaxed, f.Name) }
		fields = slices.DeleteFunc(fields, func(f table.Field) bool { return !compared(f) })
		c.Durable, c.AutoDelete, c.Arguments = true, false, nil
		for _, f := range append(fields, slices.DeleteFunc(current, compared)...) {
			c.Arguments = f.Append(c.Arguments)
		}
	case defaulted != "":
		c.Arguments = resolved
	}
}
