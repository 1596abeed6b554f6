package expression

import "errors"

// pattern is a LIKE pattern as an automaton whose states are bits. State i means that i characters of
// the pattern, not counting %, have matched. Matching reads each character of the text once.
type pattern struct {
	last      int
	wildcards []uint64        // the states that any character leads to
	loops     []uint64        // the states that % follows
	literals  map[rune][]bits // the states that a character leads to
}

// bits is a part of a set of states.
type bits struct {
	word int
	mask uint64
}

// compileLike compiles a pattern. escape is negative for none.
func compileLike(source string, escape rune) (*pattern, error) {
	words := len([]rune(source))/64 + 1
	p := &pattern{wildcards: make([]uint64, words), loops: make([]uint64, words), literals: map[rune][]bits{}}
	escaped := false
	for _, c := range source {
		next := bits{(p.last + 1) / 64, 1 << ((p.last + 1) % 64)}
		switch list := p.literals[c]; {
		case c == escape && !escaped:
			escaped = true
			continue
		case c == '%' && !escaped:
			p.loops[p.last/64] |= 1 << (p.last % 64)
			continue
		case c == '_' && !escaped:
			p.wildcards[next.word] |= next.mask
		case len(list) > 0 && list[len(list)-1].word == next.word:
			list[len(list)-1].mask |= next.mask
		default:
			p.literals[c] = append(list, next)
		}
		p.last, escaped = p.last+1, false
	}
	if escaped {
		return nil, errors.New("a LIKE pattern ends with its escape character")
	}
	return p, nil
}

func (p *pattern) matches(s string) bool {
	states := make([]uint64, len(p.loops))
	states[0] = 1
	for _, c := range s {
		var carry, alive uint64
		literals := p.literals[c]
		for i, old := range states {
			allowed := p.wildcards[i]
			if len(literals) > 0 && literals[0].word == i {
				allowed, literals = allowed|literals[0].mask, literals[1:]
			}
			states[i] = (old<<1|carry)&allowed | old&p.loops[i]
			carry, alive = old>>63, alive|states[i]
		}
		if alive == 0 {
			return false
		}
	}
	return states[p.last/64]&(1<<(p.last%64)) != 0
}
