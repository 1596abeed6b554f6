// Package backupfile reads and writes the file that warren backup creates: a header and an export
// of the state machine, in checksummed frames. It does not interpret the export. docs/backup.md
// specifies the format.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// Both directions stream, hold one frame in memory and start no goroutine.
package backupfile
