package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// defaultType returns the x-queue-type that a declaration without one gets from its vhost, or "" if
// it stays without a type. q is the existing queue, or nil.
func (v *vhost) defaultType(c *PutQueue, fields []table.Field, q *queue) string {
	kind := v.settings.DefaultQueueType
	switch {
	case q != nil && !q.alwaysPersistent:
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
	return a != nil && a.types == quorum && !a.isRecent()
}

// isUndefinedType reports whether f is the x-queue-type that some RabbitMQ versions store and export
// for a queue that was declared without one, or the empty one that some clients send.
func (s *state) isUndefinedType(f table.Field) bool {
	return f.Name == "x-queue-type" && f.Tag == 'S' &&
		(string(f.Value) == "undefined" || len(f.Value) == 0 && s.featureLevel >= feature.ArgumentValues)
}

// resolveArguments returns the arguments that a declaration stands for: with the vhost's default
// type, and with integers in place of numbers that recent arguments give as text or floats. q is the
// existing queue, or nil. defaulted is the type that was added, if any.
func (s *state) resolveArguments(c *PutQueue, v *vhost, q *queue) (arguments []byte, defaulted string) {
	if s.featureLevel < feature.LenientDeclare {
		return c.Arguments, ""
	}
	fields, _ := table.Parse(c.Arguments, nil)
	fields = slices.DeleteFunc(fields, s.isUndefinedType)
	for i := range fields {
		if n, ok := disguisedInteger(&fields[i]); ok {
			arguments = table.AppendLong(arguments, fields[i].Name, n)
		} else {
			arguments = fields[i].Append(arguments)
		}
	}
	if table.Find(fields, "x-queue-type") == nil {
		if defaulted = v.defaultType(c, fields, q); defaulted != "" {
			arguments = table.AppendText(arguments, "x-queue-type", defaulted)
		}
	}
	return arguments, defaulted
}
