// Package membership makes a node a member of its cluster, and keeps it in contact with the others.
// It implements api.PeersServer.
//
// The leader adds, promotes and removes members, keeps their keys in the state, and raises the
// feature level. It also checks their clocks and disks. Each node compares its state with that of
// the others, and checks that it reaches the leader.
//
// The feature level selects the rules that all nodes follow, and rises when every member supports a
// higher one. The floor is the lowest level at which a node serves. An instance is a random number
// that identifies a data folder. A farm is open until it is secured; its keys are in record.Trust.
//
// The package never answers the calls of clients or workers, and knows nothing about tasks.
package membership
