package migrate

import "strings"

// Warren never takes over a federation link's queue from the source, on either side of the link:
// RabbitMQ deletes that queue when the link's upstream is changed or deleted. Instead, the old and
// the new link run side by side until the old one has emptied its queue.
const (
	linkObjects = "These belong to the federation links of downstream sites. Before publishers move, add Warren " +
		"there as a second upstream. RabbitMQ deletes such a queue, with its messages, when the link's upstream, " +
		"set or policy changes; see docs/start/migrating.md."
	linkBacklog = "a federation downstream has not taken them; keep the source running until it has"
	linkMissing = "These federation links have no counterpart in Warren, so their downstreams miss what is " +
		"published here. Add Warren there as a second upstream."

	upstreamsWithheld = "Federation links would start at once, and take messages from their upstreams. At cut-over, " +
		"copy these with --definitions-only --with-federation, unless an earlier run has."
	upstreamsShareName = "Warren has the source's cluster name, so their federation links would share queues, which " +
		"the source deletes with its links. Give Warren another name with PUT /api/cluster-name."
	upstreamsRemain = "The source keeps receiving messages from these upstreams. Once Warren's links are running and " +
		"the source's have caught up, delete them at the source, and move the remaining messages. Until then, " +
		"the messages of a federated exchange can arrive twice."
)

// isLinkObject reports whether arguments are those of a queue or an exchange that a link has declared.
func isLinkObject(arguments object) bool { return arguments.text("x-internal-purpose") == "federation" }

// withholdUpstreams removes the upstreams and their sets, unless their links may start now. The
// policies that name them have no effect meanwhile.
func (c *copier) withholdUpstreams(d definitions, r *remarks) {
	c.upstreams = nil
	d.remove("parameters", func(e object) bool {
		component, name := e.text("component"), describe("parameters", e)
		isUpstream := component == "federation-upstream"
		if isUpstream {
			c.upstreams = append(c.upstreams, name)
		}
		switch {
		case !isUpstream && component != "federation-upstream-set":
		case !c.withFederation:
			r.skipped.add(upstreamsWithheld, name)
			return true
		case c.from.Cluster == c.to.Cluster:
			c.withhold(r, upstreamsShareName, name)
			return true
		case isUpstream:
			r.differences.add(upstreamsRemain, name)
		}
		return false
	})
}

// warnOfFederation names the links that still depend on the source.
func (t *transfer) warnOfFederation(warnings *findings) {
	for _, name := range t.copier.upstreams {
		warnings.add(upstreamsRemain, name)
	}
	for _, k := range t.tasks {
		// A link between two migrated vhosts gets another queue in Warren, because the cluster name differs.
		internal := len(t.from.only) == 0 && strings.Contains(k.from.Name+":", " -> "+t.from.Cluster+":")
		if isLinkObject(k.from.Arguments) && k.listed && k.to == nil && !internal {
			warnings.add(linkMissing, k.from.String())
		}
	}
}
