// Package vfstest provides exhaustive disk fault injection for tests.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// A test first runs its script on a Disk without faults to record the file system calls. It then
// reruns the script once for each element of Faults, so that every call fails in every applicable
// way. Rots enumerates corruptions of the files at rest, and Small simulates a full disk.
package vfstest
