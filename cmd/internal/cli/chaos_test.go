package cli

import (
	"slices"
	"strings"
	"testing"
)

func TestChaosAcceptsHarmAsAliasOfFaults(t *testing.T) {
	for _, flag := range []string{"--faults", "--harm"} {
		parser, err := newParser(Streams{})
		must(t, err)
		ctx, err := parser.Parse([]string{"chaos", flag, "kill,clock jump"})
		must(t, err)
		got := ctx.Selected().Target.Interface().(chaos).Faults
		if want := []string{"kill", "clock jump"}; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", flag, got, want)
		}
	}
	if help := warren(t, "", "chaos", "--help"); !strings.Contains(help, "--faults") || strings.Contains(help, "--harm") {
		t.Errorf("the help should list --faults but not --harm:\n%s", help)
	}
}

func TestChaosRejectsConflictingTLSFlags(t *testing.T) {
	for want, c := range map[string]chaos{
		"give amqps:// URLs instead":  {TLS: true, Target: []string{"amqp://node"}},
		"--tls-ca requires --target":  {TLS: true, TLSCA: "ca.pem"},
		"--target with amqps:// URLs": {TLSCA: "ca.pem", Target: []string{"amqp://node"}},
	} {
		if err := c.check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
