package dispatch

import (
	"flag"
	"os"
)

// Property tests draw the same cases in every run, unless RAPID_SEED or -rapid.seed is given.
func init() {
	if _, given := os.LookupEnv("RAPID_SEED"); given {
		return
	}
	if err := flag.Set("rapid.seed", "1"); err != nil {
		panic(err)
	}
}
