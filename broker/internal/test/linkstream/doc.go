// Package linkstream tests the streams between a leader and its members on a simulated network.
package linkstream
