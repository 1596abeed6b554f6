package pattern

import "regexp/syntax"

// Pairs is a Bloom filter of the pairs of adjacent bytes in a text. Comparing the pairs of a name
// with those that a pattern requires rules out most patterns in a nanosecond each.
type Pairs [4]uint64

// PairsOf returns the pairs in s.
func PairsOf(s string) (p Pairs) {
	for i := 1; i < len(s); i++ {
		bit := (uint32(s[i-1])<<8 | uint32(s[i])) * 0x9e3779b1 >> 24
		p[bit/64] |= 1 << (bit % 64)
	}
	return p
}

// MayMatch returns false only if the pattern does not match the name that has the given pairs.
func (p *Pattern) MayMatch(name *Pairs) bool {
	r := &p.required
	return r[0]&^name[0]|r[1]&^name[1]|r[2]&^name[2]|r[3]&^name[3] == 0
}

// requiredPairs returns pairs that every match of an expression contains. groups describes the
// groups of a translated pattern, and is nil for others.
func requiredPairs(re *syntax.Regexp, groups []group) (p Pairs) {
	if re.Op == syntax.OpCapture && groups != nil && groups[re.Cap-1].assertion {
		return p
	}
	switch re.Op {
	case syntax.OpLiteral:
		p = PairsOf(exactText(re))
	case syntax.OpCapture, syntax.OpPlus, syntax.OpConcat:
		for _, sub := range re.Sub {
			for w, word := range requiredPairs(sub, groups) {
				p[w] |= word
			}
		}
	}
	return p
}
