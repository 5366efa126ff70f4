// Package cluster replicates a broker over three or more processes with go.etcd.io/raft.
package cluster
