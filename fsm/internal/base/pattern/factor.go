package pattern

import "regexp/syntax"

// sequence is one alternative, with a node for each character.
type sequence []*syntax.Regexp

// factor merges the common prefixes of an alternation in linear time. Matching a list of names then
// costs little more than matching one.
func factor(alternation *syntax.Regexp) *syntax.Regexp {
	alternatives := make([]sequence, len(alternation.Sub))
	for i, sub := range alternation.Sub {
		alternatives[i] = flatten(nil, sub)
	}
	return merge(alternatives)
}

func flatten(s sequence, tree *syntax.Regexp) sequence {
	switch tree.Op {
	case syntax.OpEmptyMatch:
	case syntax.OpConcat:
		for _, sub := range tree.Sub {
			s = flatten(s, sub)
		}
	case syntax.OpLiteral:
		for i := range tree.Rune {
			s = append(s, &syntax.Regexp{Op: syntax.OpLiteral, Flags: tree.Flags, Rune: tree.Rune[i : i+1]})
		}
	default:
		s = append(s, tree)
	}
	return s
}

// merge returns an alternation with one branch for each distinct first node.
func merge(alternatives []sequence) *syntax.Regexp {
	var groups [][]sequence
	positions := map[nodeKey]int{}
	for _, s := range alternatives {
		key := s.first()
		at, known := positions[key]
		if !known {
			at, positions[key], groups = len(groups), len(groups), append(groups, nil)
		}
		groups[at] = append(groups[at], s)
	}
	merged := &syntax.Regexp{Op: syntax.OpAlternate}
	for _, group := range groups {
		branch := group[0]
		if len(group) > 1 && len(branch) > 0 {
			for i := range group {
				group[i] = group[i][1:]
			}
			branch = sequence{branch[0], merge(group)}
		}
		merged.Sub = append(merged.Sub, &syntax.Regexp{Op: syntax.OpConcat, Sub: branch})
	}
	return merged
}

// nodeKey is equal only for nodes that match the same text.
type nodeKey struct {
	repetition, op syntax.Op
	flags          syntax.Flags
	count          int
	runes          [12]rune
	node           *syntax.Regexp // set if the other fields cannot describe the node
}

// first returns the key of the first node, or the zero key if there is none.
func (s sequence) first() (k nodeKey) {
	if len(s) == 0 {
		return k
	}
	node := s[0]
	if node.Op == syntax.OpStar || node.Op == syntax.OpPlus || node.Op == syntax.OpQuest {
		k.repetition, node = node.Op, node.Sub[0]
	}
	if len(node.Sub) > 0 || len(node.Rune) > len(k.runes) {
		k.node = node
	}
	k.op, k.flags, k.count = node.Op, node.Flags, copy(k.runes[:], node.Rune)
	return k
}
