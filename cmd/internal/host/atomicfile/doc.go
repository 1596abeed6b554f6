// Package atomicfile writes files so that a reader never sees a partial one.
package atomicfile
