package pattern

import (
	"regexp/syntax"
	"slices"
)

// conditions is the set of zero-width conditions that hold at a position, or that an instruction
// requires. The low byte is a syntax.EmptyOp, and each assertion has one of the higher bits.
type conditions uint64

func assertionBit(index int) conditions { return 1 << (8 + index) }

// program is a nondeterministic automaton that reads a name in one direction.
type program struct {
	instructions []instruction
	start        uint16
	backward     bool
	anchored     bool // a match can start only at the first position read
}

type opcode uint8

const (
	opFail    opcode = iota
	opMatch          // the program has matched
	opRune           // consume a rune of the class and continue at next
	opSplit          // continue at both next and other
	opRequire        // continue at next if the required conditions hold
)

type instruction struct {
	op          opcode
	next, other uint16
	required    conditions
	class       *syntax.Inst
}

// newProgram converts a compiled tree whose groups stand for assertions; see compiler.rewrite.
func newProgram(compiled *syntax.Prog, backward bool) program {
	first := syntax.EmptyBeginText
	if backward {
		first = syntax.EmptyEndText
	}
	p := program{instructions: make([]instruction, len(compiled.Inst)), start: uint16(compiled.Start), backward: backward}
	for pc := range compiled.Inst {
		from, to := &compiled.Inst[pc], &p.instructions[pc]
		if len(from.Rune) <= 2 { // these are stored in a node, and would keep the whole tree in memory
			from.Rune = slices.Clone(from.Rune)
		}
		to.next = uint16(from.Out)
		switch from.Op {
		case syntax.InstMatch:
			to.op = opMatch
		case syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL:
			to.op, to.class = opRune, from
		case syntax.InstAlt, syntax.InstAltMatch:
			to.op, to.other = opSplit, uint16(from.Arg)
		case syntax.InstNop:
			to.op = opRequire
		case syntax.InstEmptyWidth:
			to.op, to.required = opRequire, conditions(from.Arg)
		case syntax.InstCapture: // Arg is twice the group number, plus one at the group's end
			to.op, to.required = opRequire, assertionBit(int(from.Arg/2))
		}
	}
	p.anchored = p.startsWith(conditions(first))
	return p
}

// startsWith reports whether every alternative requires a condition before it reads or matches.
func (p *program) startsWith(c conditions) bool {
	seen := make([]bool, len(p.instructions))
	for pending := []uint16{p.start}; len(pending) > 0; pending = pending[1:] {
		switch in := &p.instructions[pending[0]]; {
		case seen[pending[0]]:
		case in.op == opRune, in.op == opMatch:
			return false
		case in.op == opSplit:
			pending = append(pending, in.next, in.other)
		case in.op == opRequire && in.required&c == 0:
			pending = append(pending, in.next)
		}
		seen[pending[0]] = true
	}
	return true
}
