package pattern

import (
	"regexp/syntax"
	"sync"
)

// matcher matches an extended pattern.
type matcher struct {
	main       program
	assertions []assertion // each follows the assertions nested in it
}

type assertion struct {
	program program
	negated bool
}

// scan holds the scratch space for matching one name. Position i lies before runes[i].
type scan struct {
	runes []rune
	holds []conditions // by position

	spent, limit int // instructions that have run, and that may; 0 for no limit

	step    uint64   // incremented per position that a program visits
	visited []uint64 // the step at which each instruction last ran
	pending []uint16 // instructions to run at the current position
	next    []uint16 // instructions to run at the following position
}

// maxPooledBytes is the length of the longest name whose scratch space is kept for reuse.
const maxPooledBytes = 4 << 10

var scans = sync.Pool{New: func() any { return new(scan) }}

// match returns false once more than limit instructions have run, unless limit is 0.
func (m *matcher) match(name string, limit int) bool {
	s := scans.Get().(*scan)
	s.load(name)
	s.spent, s.limit = 0, limit
	for i := range m.assertions {
		a, bit := &m.assertions[i], assertionBit(i)
		s.run(&a.program, func(position int) bool {
			s.holds[position] |= bit
			return true
		})
		if a.negated {
			for position := range s.holds {
				s.holds[position] ^= bit
			}
		}
	}
	found := false
	s.run(&m.main, func(int) bool {
		found = true
		return false
	})
	if len(name) <= maxPooledBytes {
		scans.Put(s)
	}
	return found
}

// load decodes name and records the anchors and word boundaries at each position.
func (s *scan) load(name string) {
	s.runes, s.holds = s.runes[:0], s.holds[:0]
	before := rune(-1)
	for _, r := range name {
		s.runes = append(s.runes, r)
		s.holds = append(s.holds, conditions(syntax.EmptyOpContext(before, r)))
		before = r
	}
	s.holds = append(s.holds, conditions(syntax.EmptyOpContext(before, -1)))
}

// run starts p at every position, and calls matched with each position at which a match finishes,
// until matched returns false.
func (s *scan) run(p *program, matched func(position int) bool) {
	if len(s.visited) < len(p.instructions) {
		s.visited = make([]uint64, len(p.instructions))
	}
	s.next = s.next[:0]
	for read := 0; read <= len(s.runes) && (s.limit == 0 || s.spent <= s.limit); read++ {
		if read == 0 || !p.anchored {
			s.next = append(s.next, p.start)
		} else if len(s.next) == 0 {
			return
		}
		position, index := read, read
		if p.backward {
			position = len(s.runes) - read
			index = position - 1
		}
		r := rune(-1) // belongs to no class
		if read < len(s.runes) {
			r = s.runes[index]
		}
		if s.advance(p, s.holds[position], r) && !matched(position) {
			return
		}
	}
}

// advance runs the instructions in s.next, and those that they lead to, at one position and each at
// most once. It replaces s.next with the instructions reached by consuming r, and reports whether p
// matched before r.
func (s *scan) advance(p *program, holds conditions, r rune) (matched bool) {
	s.step++
	pending, next := s.next, s.pending[:0]
	for len(pending) > 0 {
		pc := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		for s.visited[pc] != s.step {
			s.visited[pc] = s.step
			s.spent++
			switch in := &p.instructions[pc]; in.op {
			case opMatch:
				matched = true
			case opRune:
				if in.class.MatchRune(r) {
					next = append(next, in.next)
				}
			case opSplit:
				pending, pc = append(pending, in.other), in.next
			case opRequire:
				if holds&in.required == in.required {
					pc = in.next
				}
			}
		}
	}
	s.pending, s.next = pending, next
	return matched
}
