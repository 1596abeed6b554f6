package linkstream_test

import (
	"os"
	"testing"
)

// sampled reports whether tests run only some of their cases: with -short, or without TEST_FULL.
func sampled() bool { return testing.Short() || os.Getenv("TEST_FULL") == "" }
