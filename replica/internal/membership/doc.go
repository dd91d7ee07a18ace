// Package membership makes a node a member of its cluster, and keeps it in contact with the others.
// It implements api.PeersServer.
//
// The leader adds, promotes and removes members, keeps their keys in the state, and raises the
// feature level. It also checks their clocks and disks. Each node compares its state with that of
// the others, and checks that it reaches the leader. floor.go explains how a farm of an earlier
// release reaches the level at which it serves.
//
// The package never answers the calls of clients or workers, and knows nothing about tasks.
package membership
