// Package backupfile reads and writes the file that warren backup creates: a header and an export
// of the state machine, in checksummed frames. It does not interpret the export.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// Both directions stream, hold one frame in memory and start no goroutine.
//
// # Format 1
//
// Integers are big-endian, sizes are in bytes, and checksums are CRC-32C. A file starts with
// "WARRENBK", the format number (4) and the checksum of both (4). Frames follow:
//
//	kind (1), payload length (4), payload checksum (4), header checksum (4), payload
//
// The header checksum covers the frame's offset in the file (8), followed by the three fields
// before it. A payload has at most 256 KiB. The kinds are:
//
//   - H, first: JSON with created, release, cluster, node, index, feature_level, messages and
//     export_bytes. Readers ignore other keys.
//   - D, repeated: the next part of the state, as a snapshot stream of export_bytes in total.
//   - E, last: the SHA-256 of all bytes before this frame.
//   - F, in place of E: why the node gave up, as text.
//
// The checksums detect accidents. They do not show who wrote the file.
package backupfile
