// Package cluster tests clusters of real processes under faults. It contains only tests, which
// docs/results/cluster-testing.md describes.
package cluster
