#!/usr/bin/env bash
# Runs the measurements of long queues. All of them together take about
# twenty minutes on an idle machine. Arguments select measurements by name, for example:
#
#   figures.sh stall restart
#
# The full output goes to $FIGURES_DIR, or to a temporary directory if that is not set. The exit
# status is 1 if any measurement fails or times out.
set -euo pipefail
cd "$(dirname "$0")/../../../.."
wanted=$*
dir=${FIGURES_DIR:-$(mktemp -d /tmp/warren-figures.XXXXXX)}
mkdir -p "$dir"
failed=0

# Build everything first, so that the compiler does not disturb a measurement.
CGO_ENABLED=0 go build -o "$dir/warren" ./cmd/warren
go test -tags processes -c -o "$dir/failover.test" ./cmd/internal/test/failover
go test -c -o "$dir/fsm.test" ./fsm
go test -c -o "$dir/msgstore.test" ./fsm/internal/msgstore

# figure NAME TIMEOUT_SECONDS DESCRIPTION COMMAND... runs a measurement and prints its results.
figure() {
	local name=$1 seconds=$2 description=$3 status=0
	shift 3
	if [ -n "$wanted" ] && [[ " $wanted " != *" $name "* ]]; then return; fi
	echo "== $name: $description"
	echo "   $*"
	timeout -k 10 "$seconds" "$@" >"$dir/$name.log" 2>&1 || status=$?
	grep -E '^Benchmark|^ +[a-z_]+_test\.go:|^ *--- |^panic' "$dir/$name.log" || true
	case $status in
	0) ;;
	124 | 137) echo "   timed out after $seconds s: $dir/$name.log" ;;
	*) echo "   failed with status $status: $dir/$name.log" ;;
	esac
	if [ $status -ne 0 ]; then failed=1; fi
}
nodes=("$dir/failover.test" -warren "$dir/warren" -long -test.v -test.timeout 30m -test.run)
once=(-test.run - -test.benchtime 1x -test.bench)

figure memory 900 "resident memory with 3,000,000 messages of 1 KiB and a limit of 768 MiB" "${nodes[@]}" '^TestBacklogMemory$'
figure stall 600 "apply latency during snapshots of 5,000,000 messages" "$dir/fsm.test" "${once[@]}" SnapshotStall
figure unchanged 600 "cost of a snapshot of 5,000,000 unchanged messages" "$dir/msgstore.test" "${once[@]}" SnapshotHold
figure disk 900 "disk usage with one unacknowledged message while 20 GB pass through its queue" "${nodes[@]}" '^TestBacklogDisk$'
figure survivors 900 "disk usage after 2 GiB are drained except for every thousandth message" "${nodes[@]}" '^TestBacklogSurvivors$'
figure restart 600 "restart time after kill -9 with 5,000,000 messages and 10,000 queues" \
	"${nodes[@]}" '^TestBacklogIdle$/^10000-queues-of-10-and-4900000$'
figure throughput 900 "confirms per second with and without frequent snapshots" "${nodes[@]}" '^TestBacklogThroughput$'
figure idle 900 "memory and CPU cost of idle queues" "${nodes[@]}" '^TestBacklogIdle$/and-0$'
exit $failed
