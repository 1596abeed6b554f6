// Package hops decides whether a federated message may travel to one more site.
package hops

import "github.com/warrenmq/warren/fsm/internal/base/table"

// Header lists the sites that a message was taken from, latest first.
const Header = "x-received-from"

// Limit describes the downstream site of a link.
type Limit struct {
	MaxHops        int64
	Cluster, Vhost string
}

// Parse reads the arguments of an x-federation-upstream exchange. ok is false unless x-max-hops is an
// integer.
func Parse(arguments []table.Field) (l Limit, ok bool) {
	if f := table.Find(arguments, "x-max-hops"); f != nil {
		l.MaxHops, ok = f.Integer()
	}
	l.Cluster, l.Vhost = string(text(arguments, "x-downstream-name")), string(text(arguments, "x-downstream-vhost"))
	return l, ok
}

func text(fields []table.Field, name string) []byte {
	if f := table.Find(fields, name); f != nil && f.Tag == 'S' {
		return f.Value
	}
	return nil
}

// Allows reports whether a message has made fewer than MaxHops hops, none of them from the site. It
// ignores what is malformed.
func (l Limit) Allows(properties []byte) bool {
	tag, list, _ := table.Header(properties, Header)
	if tag != 'A' {
		return true
	}
	fields := make([]table.Field, 0, 8)
	for range l.MaxHops {
		tag, entry, rest, ok := table.CutValue(list)
		if !ok {
			return true
		}
		if list = rest; tag == 'F' && l.Cluster != "" {
			fields, _ = table.Parse(entry, fields[:0])
			if string(text(fields, "cluster-name")) == l.Cluster && string(text(fields, "vhost")) == l.Vhost {
				return false
			}
		}
	}
	return false
}
