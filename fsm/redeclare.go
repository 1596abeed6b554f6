package fsm

// Redeclaration reports whether applying a PutExchange, PutQueue or PutBinding now would succeed
// and change nothing, and if so returns its result.
//
// It reports false for an exchange or queue that is deleted when unused. A declaration renews
// x-expires, and must not overtake an automatic deletion in flight, for which no client can wait.
func (m *Machine) Redeclaration(c Command) (r Result, unchanged bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := stateOf(m)
	if m.failed != nil || s.pending != nil || checkLevel(c, s.featureLevel).Code != OK {
		return Result{}, false
	}
	switch c := c.(type) {
	case PutExchange:
		_, e, r := s.checkPutExchange(&c)
		return Result{}, r.Code == OK && e != nil && !e.autoDelete
	case PutQueue:
		if _, q, r := s.checkPutQueue(&c); r.Code == OK && q != nil && !q.autoDelete && q.rules.Expires <= 0 {
			return Result{Queue: q.number, Messages: q.messages.Len()}, true
		}
	case PutBinding:
		b, r := s.resolveBinding(&c)
		return Result{}, r.Code == OK && s.findBinding(b) != nil && b.checkDeclaration(&c).Code == OK
	}
	return Result{}, false
}
