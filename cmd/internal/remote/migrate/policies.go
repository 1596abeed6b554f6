package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/fsm"
)

// policy is a row of a management API's list of policies or operator policies.
type policy struct {
	Vhost      string `json:"vhost"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"`
	ApplyTo    string `json:"apply-to"`
	Priority   int64  `json:"priority"`
	Definition object `json:"definition"`

	matcher *fsm.Pattern // nil if Warren cannot compile Pattern
}

// appliesTo reports whether apply-to includes a queue type.
func (p *policy) appliesTo(kind string) bool {
	return slices.Contains([]string{"", "all", "queues", kind + "_queues", kind + "s"}, p.ApplyTo)
}

// forWorkQueues reports whether the policy has only keys of work queues.
func (p policy) forWorkQueues() bool {
	for key := range p.Definition {
		if !fsm.IsWorkQueueKey(key) {
			return false
		}
	}
	return len(p.Definition) > 0
}

// policyList holds the policies of one kind by vhost, in order of precedence.
type policyList map[string][]policy

func (l policyList) add(p policy) {
	p.matcher, _ = fsm.CompilePattern(p.Pattern) // the import names such a policy
	i, _ := slices.BinarySearchFunc(l[p.Vhost], p, func(a, b policy) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Name, b.Name))
	})
	l[p.Vhost] = slices.Insert(l[p.Vhost], i, p)
}

// named returns the zero policy if there is none of that name.
func (l policyList) named(vhost, name string) policy {
	if i := slices.IndexFunc(l[vhost], func(p policy) bool { return p.Name == name }); i >= 0 {
		return l[vhost][i]
	}
	return policy{}
}

// match returns a queue's policy, or the zero policy. strict selects RabbitMQ's rule.
func (l policyList) match(q *queue, strict bool) policy {
	kind := q.kind()
	for _, p := range l[q.Vhost] {
		hasKey := func(key string) bool { return p.Definition[key] != nil }
		if p.appliesTo(kind) && p.matcher != nil && p.matcher.MatchString(q.Name) &&
			!(strict && diagnosis.SkippingKey(kind, hasKey) != "") {
			return p
		}
	}
	return policy{}
}

// policies are a broker's policies of both kinds.
type policies struct{ user, operator policyList }

func (b *broker) listPolicies(ctx context.Context) (policies, error) {
	all := policies{policyList{}, policyList{}}
	for path, list := range map[string]policyList{"policies": all.user, "operator-policies": all.operator} {
		var rows []policy
		if err := b.list(ctx, path, "", &rows); err != nil && adminapi.Status(err) != http.StatusNotFound {
			return all, err
		}
		for _, p := range rows {
			list.add(p)
		}
	}
	return all, nil
}

// governing returns the policies of a queue at the source. RabbitMQ does not always list them.
func (s *source) governing(q *queue) (user, operator policy) {
	strict := !s.isWarren() || q.isStream()
	if user = s.policies.user.named(q.Vhost, q.Policy); q.Policy == "" && !s.isWarren() {
		user = s.policies.user.match(q, strict)
	}
	if len(q.Policies) == 2 && user.forWorkQueues() {
		user = s.policies.user.named(q.Vhost, q.Policies[1])
	}
	if operator = s.policies.operator.named(q.Vhost, q.OperatorPolicy); q.OperatorPolicy == "" {
		operator = s.policies.operator.match(q, strict)
	}
	return user, operator
}

// combine returns the effective definition: the smaller of two numbers, and else the operator's value.
func combine(user, operator policy) object {
	all := object{}
	maps.Copy(all, user.Definition)
	for key, value := range operator.Definition {
		var own, imposed int64
		if json.Unmarshal(all[key], &own) != nil || json.Unmarshal(value, &imposed) != nil || own < 0 ||
			imposed >= 0 && imposed < own {
			all[key] = value
		}
	}
	return all
}

// expectedPolicies returns the policies that Warren has once the source's are imported.
func (c *copier) expectedPolicies(ctx context.Context) (policies, error) {
	all, err := c.to.listPolicies(ctx)
	if err != nil || c.seen != nil { // they have been imported
		return all, err
	}
	merge := func(kind string, from, to policyList) {
		for vhost, list := range from {
			for _, p := range list {
				exists := to.named(vhost, p.Name).Name != ""
				if !c.skipped[label(kind, vhost, p.Name)] && (!exists || c.overwrite) {
					to[vhost] = slices.DeleteFunc(to[vhost], func(old policy) bool { return old.Name == p.Name })
					to.add(p)
				}
			}
		}
	}
	merge("policy", c.from.policies.user, all.user)
	merge("parameter", c.from.policies.operator, all.operator)
	return all, nil
}

const (
	policyChanges = "These queues get another policy in Warren, which can expire or drop their messages differently. " +
		"Either the policies in Warren differ, or RabbitMQ passes over a policy with a key that the queue's type " +
		"does not support, which Warren does only for streams. Restrict the policy with apply-to or its pattern."
	untypedFollowLimit = "Queues without a type follow a policy's delivery-limit in Warren, and drop or dead-letter " +
		"messages at it. Apply the policy to quorum_queues only."
)

// notePolicies names the source's queues that are governed differently in Warren.
func (c *copier) notePolicies(ctx context.Context, queues []*queue, r *remarks) error {
	expected, err := c.expectedPolicies(ctx)
	if err != nil {
		return inWarren(err)
	}
	var status struct {
		FeatureLevel int `json:"feature_level"`
	}
	if err := c.to.api.Get(ctx, "/v1/cluster", &status); err != nil {
		return inWarren(err)
	}
	if status.FeatureLevel >= fsm.LevelCombinedPolicies {
		for vhost, list := range expected.user {
			expected.user[vhost] = slices.DeleteFunc(list, policy.forWorkQueues)
		}
	}
	listed, err := c.to.queues(ctx)
	if err != nil {
		return inWarren(err)
	}
	existing := byID(listed)
	for _, q := range queues {
		if q.excluded() != "" {
			continue
		}
		to := cmp.Or(existing[q.queueID], q)
		strict := to.isStream() && status.FeatureLevel >= fsm.LevelStreamPolicies
		user, operator := c.from.governing(q)
		newUser, newOperator := expected.user.match(to, strict), expected.operator.match(to, strict)
		before, after := combine(user, operator), combine(newUser, newOperator)
		keys := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
		keys = slices.DeleteFunc(keys, fsm.IsWorkQueueKey) // they remove no message
		if before.canonical(keys) != after.canonical(keys) {
			r.differences.add(policyChanges, fmt.Sprintf("%v (at the source: %s; in Warren: %s)", q,
				describePolicies(user, operator), describePolicies(newUser, newOperator)))
		}
		if to != q && to.Arguments.text("x-queue-type") == "" && after["delivery-limit"] != nil && q.kind() == "classic" {
			r.differences.add(untypedFollowLimit, q.String())
		}
		if to.kind() == "quorum" && cmp.Or(after.text("overflow"), to.Arguments.text("x-overflow")) == "reject-publish-dlx" {
			r.differences.add("On quorum queues, the overflow mode reject-publish-dlx acts as drop-head: a full queue "+
				"drops or dead-letters its oldest messages. Use reject-publish.", q.String())
		}
	}
	return c.noteUntypedVhosts(ctx, expected, r)
}

// noteUntypedVhosts names the policies whose delivery limit will act on queues that clients declare
// without a type. The import gives a default type to every vhost that is not in use.
func (c *copier) noteUntypedVhosts(ctx context.Context, expected policies, r *remarks) error {
	warren, err := c.to.definitions(ctx) // the list of vhosts shows a missing default as classic
	if err != nil {
		return inWarren(err)
	}
	inUse := newMerge(warren, "", false, r).inUse
	for _, v := range warren["vhosts"] {
		name := v.text("name")
		if defaultQueueType(v) != "" || !c.from.selects(name) || !inUse[name] {
			continue
		}
		for _, p := range slices.Concat(expected.user[name], expected.operator[name]) {
			if p.Definition["delivery-limit"] != nil && p.appliesTo("classic") {
				r.differences.add(untypedFollowLimit, label("policy", name, p.Name))
			}
		}
	}
	return nil
}

func describePolicies(user, operator policy) string {
	text := "no policy"
	if user.Name != "" {
		text = label("policy", "", user.Name)
	}
	if operator.Name != "" {
		text += " and " + label("operator policy", "", operator.Name)
	}
	return text
}
