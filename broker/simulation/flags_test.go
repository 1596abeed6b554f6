package simulation

import "flag"

var (
	seeds     = flag.Int("seeds", 0, "number of seeds to run; 0 uses each test's default")
	first     = flag.Uint64("seed", 1, "first seed to run")
	mutate    = flag.Bool("mutate", false, "run TestMutants, which checks that each source mutation is detected (takes minutes)")
	events    = flag.Bool("events", false, "print what the clients send and observe")
	verbose   = flag.Bool("nodelog", false, "print the nodes' logs")
	allMQTT   = flag.Bool("mqtt", false, "run MQTT clients with every seed, instead of every eighth")
	allStream = flag.Bool("stream", false, "run clients of the stream protocol with every seed, instead of every fourth")
)
