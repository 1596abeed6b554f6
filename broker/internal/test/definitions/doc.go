// Package definitions tests the import, export and loading of definitions on whole nodes.
package definitions
