// Package vfs is the file system interface beneath Warren's durable state, including the Raft log,
// snapshots and message files. Code that writes to disk takes an FS, so that a test can fail,
// delay or tear any single call, fill the disk, or simulate a power loss.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// OS is the real file system and Mem is an in-memory one for tests. The other implementations wrap
// an FS: Reserve sets space aside for a full disk, Watch detects hung calls, and Faulty and Hook
// inject faults. Pace slows background work down. Only Watch starts a goroutine. The package imports
// no other Warren package.
package vfs
