// Package faults is empty. It exists because its import path was released.
//
// Deprecated: The disk fault tests are in cmd/internal/test/faults.
package faults
