// Package testenv reads the environment variables that select the cases of tests.
package testenv

import (
	"flag"
	"os"
	"testing"
)

// Scaled returns quick, or full if TEST_FULL is set, as by .ci/run --all.
func Scaled[T any](quick, full T) T {
	if os.Getenv("TEST_FULL") != "" {
		return full
	}
	return quick
}

// Sampled reports whether tests run only some of their cases: with -short, or without TEST_FULL.
func Sampled() bool { return testing.Short() || Scaled(true, false) }

// FixSeed makes property tests draw the same cases in every run, unless RAPID_SEED or -rapid.seed
// is given. Call it from an init function.
func FixSeed() {
	if _, given := os.LookupEnv("RAPID_SEED"); given {
		return
	}
	if err := flag.Set("rapid.seed", "1"); err != nil {
		panic(err)
	}
}
