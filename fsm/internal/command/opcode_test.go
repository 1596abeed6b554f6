package command

import (
	"slices"
	"strings"
	"testing"
)

// firstReleaseOpcodes are the commands of feature level 0. This list never changes.
var firstReleaseOpcodes = []Opcode{1, 2, 3, 4, 5, 6, 7, 8, 9, 16, 17, 18, 19, 20, 21, 22, 23, 24, 26,
	32, 33, 34, 35, 36, 37, 38, 48, 49, 56, 57, 58, 59, 64, 65, 66}

func TestEveryNewOpcodeHasAFeatureLevel(t *testing.T) {
	for i, d := range opcodes {
		op := Opcode(i)
		want := slices.Contains(firstReleaseOpcodes, op) || op == OpRaiseFeatureLevel
		if got := d.decode != nil && d.level == 0; got != want {
			t.Errorf("opcode %d: allowed at level 0 is %t, want %t", op, got, want)
		}
	}
}

func TestEveryKnownOpcodeHasASample(t *testing.T) {
	var sampled [len(opcodes)]bool
	for _, c := range samples() {
		sampled[c.opcode()] = true
	}
	for op := range opcodes {
		_, err := new(Decoder).Command(Opcode(op))
		if known := !strings.Contains(err.Error(), "unknown"); known != sampled[op] {
			t.Errorf("opcode %d: known to the decoder is %t, has a sample is %t", op, known, sampled[op])
		}
	}
}
