// Package faults is empty. It exists because its import path was released.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// Deprecated: The disk fault tests are in broker/internal/test/faults.
package faults
