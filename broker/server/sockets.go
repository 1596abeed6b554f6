package server

// reservedFiles is the number of file descriptors that a node keeps for message files, the log,
// snapshots, peer connections and HTTP.
const reservedFiles = 640

// maxClientSockets returns the limit on client connections, given the process's limit on open
// files. Clients get at least a quarter of that limit. If it is unknown or practically unlimited,
// the result is 0, which selects the broker's default.
func maxClientSockets(openFiles uint64) int {
	if openFiles == 0 || openFiles > 1<<30 {
		return 0
	}
	return int(max(openFiles/4, openFiles-min(openFiles, reservedFiles)))
}
