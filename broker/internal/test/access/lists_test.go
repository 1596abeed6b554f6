package access

import (
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/protocol/native"
)

// listing is a list kind, with the rows that a profile must get.
type listing struct {
	kind string
	tag  string // the least tag that is needed
	text func(raw []byte) (string, error)
	rows func(p *profile) []string
}

func rowText[T any, P interface {
	*T
	native.Row
}](text func(*T) string) func([]byte) (string, error) {
	return func(raw []byte) (string, error) {
		var row T
		err := native.DecodeRow(raw, P(&row))
		return text(&row), err
	}
}

// sees reports whether lists show all of the named objects of the vhost home.
func (p *profile) sees(names ...string) bool {
	return !slices.ContainsFunc(names, func(name string) bool {
		permitted := func(pattern pattern) bool { return pattern.matches(name) }
		return !p.is("management") && !slices.ContainsFunc(p.patterns[:], permitted)
	})
}

// seen returns those of the named objects that lists of the session's vhost show.
func (p *profile) seen(names ...string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return p.noVhost || !p.sees(name) })
}

func when(condition bool, rows ...string) []string {
	if condition {
		return rows
	}
	return nil
}

var policyText = rowText(func(r *native.PolicyRow) string { return r.Name })

var listings = []listing{
	{native.ListVhosts, "",
		rowText(func(r *native.VhostRow) string { return fmt.Sprintf("%s %d %d", r.Name, r.Queues, r.Messages) }),
		func(p *profile) []string { // the totals count only queues that the user sees
			inHome := *p
			inHome.noVhost = false
			own := fmt.Sprintf("%s %d %d", home, len(inHome.seen("jobs", "done", "other.q", stream)), len(inHome.seen("jobs")))
			return append(when(p.is("monitoring"), "/ 0 0", "foreign 1 1", "spare 0 0"), own)
		}},
	{native.ListExchanges, "", rowText(func(r *native.ExchangeRow) string { return exchangeName(r.Name) }),
		func(p *profile) []string {
			return p.seen("amq.default", "amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.topic",
				"amq.rabbitmq.trace", "orders", "events", "sink", "other.x", "later", "later.bytes")
		}},
	{native.ListQueues, "", rowText(func(r *native.QueueRow) string { return r.Name }),
		func(p *profile) []string { return p.seen("jobs", "done", "other.q", stream) }},
	{native.ListBindings, "", rowText(func(r *native.BindingRow) string { return r.Source + " " + r.Destination }),
		func(p *profile) (rows []string) {
			for _, ends := range [][2]string{{"orders", "done"}, {"events", "done"}, {"other.x", "other.q"},
				{"other.x", "done"}, {"orders", "other.q"}, {"orders", "sink"}} {
				rows = append(rows, when(!p.noVhost && p.sees(ends[:]...), ends[0]+" "+ends[1])...)
			}
			return rows
		}},
	{native.ListConsumers, "", rowText(func(r *native.ConsumerRow) string { return r.Queue }),
		func(p *profile) []string { return p.seen("done", "other.q") }},
	{native.ListConnections, "", rowText(func(r *native.ConnectionRow) string { return r.User + " in " + r.Vhost }),
		func(p *profile) []string {
			return append(when(p.is("monitoring"), defaultUser+" in "+home, bystander+" in "+home, bystander+" in foreign"),
				p.user+" in "+p.vhost())
		}},
	{native.ListPolicies, "management", policyText, func(p *profile) []string { return when(!p.noVhost, "p") }},
	{native.ListOperator, "management", policyText, func(p *profile) []string { return when(!p.noVhost, "op") }},
	{native.ListLimits, "", rowText(func(r *native.LimitRow) string { return r.Vhost + r.User }),
		func(p *profile) []string {
			return append(when(p.is("administrator"), "foreign", bystander), home, subject)
		}},
	{native.ListUsers, "administrator", rowText(func(r *native.UserRow) string { return r.Name }),
		func(*profile) []string { return []string{defaultUser, subject, bystander} }},
	{native.ListPermissions, "administrator", rowText(func(r *native.PermissionRow) string { return r.User }),
		func(*profile) []string { // the default user has one for each vhost
			return append(slices.Repeat([]string{defaultUser}, 4), subject, bystander, bystander)
		}},
	{native.ListUserShovels, "administrator", rowText(func(r *native.UserShovelRow) string { return r.Name }),
		func(*profile) []string { return nil }},
	{native.ListTopicPermissions, "administrator", rowText(func(r *native.TopicPermissionRow) string { return r.User }),
		func(*profile) []string { return []string{bystander} }},
}

func TestListsRevealOnlyWhatTheUserMaySee(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		consumer := c.openAMQP(c.follower(), bystander)
		consumer.Consume("done", "")
		consumer.Consume("other.q", "")
		c.openNative(bystander, "foreign").must(&native.Consume{Queue: "secret"})
		for _, p := range profiles() {
			if !p.connects() {
				continue
			}
			c.install(&p)
			c.administer(&native.LimitPut{User: subject, Name: "max-channels", Value: 100})
			conn := c.openNative(p.user, p.vhost())
			for _, l := range listings {
				var want []string
				if p.is(l.tag) {
					want = slices.Sorted(slices.Values(l.rows(&p)))
				}
				if got := conn.list(l); !slices.Equal(got, want) {
					t.Errorf("%s: list %s:\n got %q\nwant %q", p.name, l.kind, got, want)
				}
			}
			conn.close()
			c.settle()
		}
	})
}

// list returns the sorted rows of a list, or none if the request is refused.
func (n *nativeClient) list(l listing) (rows []string) {
	n.t.Helper()
	n.send(&native.List{Kind: l.kind})
	reply, payload := n.response()
	if reply.Code != native.OK {
		return nil
	}
	var page native.ListOK
	n.decode(payload, &page)
	for _, raw := range page.Rows {
		text, err := l.text(raw)
		if err != nil {
			n.t.Fatal(err)
		}
		rows = append(rows, text)
	}
	if page.Total != uint64(len(rows)) {
		n.t.Errorf("list %s: the total is %d, but there are %d rows", l.kind, page.Total, len(rows))
	}
	slices.Sort(rows)
	return rows
}
