package route

// Matcher holds the scratch space for matching one message, and is reused for the next after Reset.
// It stamps the topic nodes that it visits, so an index can have only one Matcher that is not
// read-only.
type Matcher[B Binding] struct {
	mode
	round    uint64 // incremented per message
	Steps    int    // the work since Reset, to which the caller may add
	MaxSteps int    // unless 0, the Steps beyond which results are incomplete

	// Matching of topics.
	step        uint64          // incremented per word of the routing key
	firstStep   uint64          // step before the key's first word
	nodes, next []*TopicNode[B] // the nodes that match before and after the current word
	accepted    []*TopicNode[B] // the nodes that match whatever words follow

	// Matching of headers.
	headers  conditions // of the message, if parsed is set
	parsed   bool
	value    []byte            // the value being parsed
	branches []*headersNode[B] // work list of nodes to visit
}

// Reset must precede the matching of each message.
func (m *Matcher[B]) Reset() {
	m.round++
	m.parsed, m.Steps = false, 0
}

// Budget limits the work of a Matcher.
type Budget interface {
	// Spend counts steps and reports whether matching may take them.
	Spend(steps int) bool
}

// NewReadOnly returns a Matcher that does not write to the indexes, so that it needs only a read
// lock. Its results are incomplete once the budget is spent.
func NewReadOnly[B Binding](budget Budget) Matcher[B] {
	return Matcher[B]{mode: mode{budget: budget, stamps: map[*uint64]uint64{}}}
}

// mode is zero unless the Matcher is read-only.
type mode struct {
	budget Budget
	stamps map[*uint64]uint64 // replaces the stamps in the topic nodes
}

// mark sets a topic node's stamp to value and reports whether that changed it.
func (m *mode) mark(stamp *uint64, value uint64) (changed bool) {
	if m.stamps == nil {
		changed, *stamp = *stamp != value, value
	} else {
		changed, m.stamps[stamp] = m.stamps[stamp] != value, value
	}
	return changed
}

func (m *Matcher[B]) spend(steps int) bool {
	m.Steps += steps
	return !m.Exhausted() && (m.budget == nil || m.budget.Spend(steps))
}

// Exhausted reports whether Steps exceeds MaxSteps.
func (m *Matcher[B]) Exhausted() bool { return m.MaxSteps > 0 && m.Steps > m.MaxSteps }
