// Package metrics tests the metrics of whole nodes.
package metrics
