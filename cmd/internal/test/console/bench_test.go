//go:build browser

package console

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The sizes of the benchmarks. Each benchmark is one run that reports ratios, so use -benchtime 1x.
var (
	benchQueues  = flag.Int("queues", 10_000, "number of queues in the benchmarks")
	benchRounds  = flag.Int("rounds", 3, "number of rounds in BenchmarkOpenConsole")
	benchWindow  = flag.Duration("window", 10*time.Second, "length of each measurement in BenchmarkOpenConsole")
	benchSpeedup = flag.Int("speedup", 20, "how many times faster BenchmarkOpenConsole polls idle nodes")
	benchVisits  = flag.Int("visits", 9, "number of visits to each console in BenchmarkQueueList")
)

// benchQueuePrefix starts the names of the queues in benchDefinitions.
const benchQueuePrefix = "orders."

// benchDefinitions returns a document that declares the queues of the benchmarks.
func benchDefinitions() string {
	queues := make([]string, *benchQueues)
	for i := range queues {
		queues[i] = fmt.Sprintf(`{"vhost":"/","name":"%s%d","durable":true,"auto_delete":false,"arguments":{}}`,
			benchQueuePrefix, i)
	}
	return `{"queues":[` + strings.Join(queues, ",") + `]}`
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
