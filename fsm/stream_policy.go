package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
)

// queueOnlyKeys lists the policy keys that streams do not support, besides delayed-retry-*.
var queueOnlyKeys = []string{"message-ttl", "expires", "max-length", "overflow", "delivery-limit",
	"dead-letter-exchange", "dead-letter-routing-key", "dead-letter-strategy", "max-in-memory-length",
	"max-in-memory-bytes", "queue-mode", "queue-master-locator", "target-group-size", "ha-mode", "ha-params",
	"ha-sync-mode", "ha-promote-on-shutdown", "ha-promote-on-failure"}

// selectedKinds returns the kinds of object that p applies to at the current feature level.
func (s *state) selectedKinds(p *policy) targetKind {
	fields, _ := table.Parse(p.definition, nil)
	if s.featureLevel >= feature.StreamPolicies && slices.ContainsFunc(fields, func(f table.Field) bool {
		return slices.Contains(queueOnlyKeys, f.Name) || strings.HasPrefix(f.Name, "delayed-retry-")
	}) {
		return applyToKinds[p.applyTo] &^ toStreams
	}
	return applyToKinds[p.applyTo]
}

// keeps reports whether p still applies to a stream that would otherwise pass it over.
func (p *policy) keeps(stream uint64) bool {
	_, found := slices.BinarySearch(p.keptStreams, stream)
	return found && applyToKinds[p.applyTo]&toStreams != 0
}

// migrateToStreamPolicies matches the streams anew. One whose retention would become shorter keeps
// its policies until they are deleted, so that raising the level removes no message.
func (s *state) migrateToStreamPolicies() {
	for _, v := range s.vhosts {
		for _, p := range slices.Concat(v.policies, v.operatorPolicies) {
			p.kinds = s.selectedKinds(p)
		}
	}
	shorter := func(after, before int64) bool { return after >= 0 && (before < 0 || after < before) }
	var keeping []*policy
	for _, q := range sortedQueues(s.streams) {
		before := q.policies
		if q.policies = q.vhost.matchPolicies(q.policyTarget()); q.policies == before {
			continue
		}
		r := s.resolveRules(q)
		if !shorter(r.rules.TTL, q.rules.TTL) && !shorter(r.rules.RetainBytes, q.rules.RetainBytes) {
			s.installRules(q, &r)
			continue
		}
		q.policies = before
		for _, p := range []*policy{before.user, before.operator} {
			if p != nil && p.kinds&toStreams == 0 {
				if p.keptStreams = append(p.keptStreams, q.number); len(p.keptStreams) == 1 {
					keeping = append(keeping, p)
				}
			}
		}
	}
	for _, p := range keeping {
		hash := p.digest()
		s.sum, p.hash = s.sum+hash-p.hash, hash
	}
}

// sectionV10 is the state that image version 10 adds. The encoded fields of the structs in this file
// must never change: see image_versions.go.
type sectionV10 struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Kept []keptStreamsImage
}

type keptStreamsImage struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Vhost    uint64
	Operator bool
	Policy   string
	Streams  []uint64
}

// sectionV10 captures the section. The result shares only immutable data with the state.
func (s *state) sectionV10() (i sectionV10) {
	for _, v := range s.vhosts {
		for _, p := range slices.Concat(v.policies, v.operatorPolicies) {
			if len(p.keptStreams) > 0 {
				i.Kept = append(i.Kept,
					keptStreamsImage{Vhost: v.number, Operator: p.operator, Policy: p.name, Streams: p.keptStreams})
			}
		}
	}
	slices.SortStableFunc(i.Kept, func(a, b keptStreamsImage) int { return cmp.Compare(a.Vhost, b.Vhost) })
	return i
}

// restoreSectionV10 adds the section to a state that has its policies, but no queues yet.
func (s *state) restoreSectionV10(i *sectionV10) error {
	for _, k := range i.Kept {
		var p *policy
		if v := s.vhosts[k.Vhost]; v != nil {
			p = v.policyIndex(k.Operator).byName[k.Policy]
		}
		if p == nil || !slices.IsSorted(k.Streams) {
			return imagecheck.Missing(fmt.Sprintf("policy '%s' of vhost", k.Policy), k.Vhost, "valid streams in vhost", k.Vhost)
		}
		s.removePolicy(p)
		p.keptStreams = k.Streams
		s.insertPolicy(p)
	}
	return nil
}
