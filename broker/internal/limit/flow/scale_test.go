package flow

import "os"

// scaled returns quick, or full if TEST_FULL is set, as by .ci/run --all.
func scaled[T any](quick, full T) T {
	if os.Getenv("TEST_FULL") != "" {
		return full
	}
	return quick
}
