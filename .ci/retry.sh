# Sourced by the scripts that download clients.

# retry COMMAND… repeats a command that may fail because of the network.
retry() {
	local wait
	for wait in 2 5 15 30; do
		"$@" && return
		printf '== failed, retrying in %d s: %s\n' "$wait" "$*" >&2
		sleep "$wait"
	done
	"$@"
}
