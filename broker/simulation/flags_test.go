package simulation

import "flag"

var (
	seeds   = flag.Int("seeds", 0, "how many seeds to run; 0 leaves it to each test")
	first   = flag.Uint64("seed", 1, "the first seed")
	mutate  = flag.Bool("mutate", false, "find each of the faults that are planted in the source, which takes minutes")
	verbose = flag.Bool("nodelog", false, "print the nodes' logs")
)
