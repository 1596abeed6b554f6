package fsm

import "github.com/warrenmq/warren/fsm/internal/tables/policy"

// migrateToStreamPolicies matches the streams anew. One whose retention would become shorter keeps
// its policies until they are deleted, so that raising the level removes no message.
func (s *state) migrateToStreamPolicies() {
	s.policies.Refresh(s.featureLevel)
	shorter := func(after, before int64) bool { return after >= 0 && (before < 0 || after < before) }
	for _, q := range sortedQueues(s.streams) {
		before := q.policies
		if q.policies = q.vhost.policies.Match(q.policyTarget()); q.policies == before {
			continue
		}
		r := s.resolveRules(q)
		if !shorter(r.rules.TTL, q.rules.TTL) && !shorter(r.rules.RetainBytes, q.rules.RetainBytes) {
			s.installRules(q, &r)
			continue
		}
		q.policies = before
		before.KeepStream(q.number)
	}
	s.policies.Refresh(s.featureLevel)
}

// sectionV10 is the state that image version 10 adds. The encoded fields of the structs in this file
// must never change: see image_versions.go.
type sectionV10 struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Kept policy.KeptImages
}
