// Package peers holds the connections to the API of other nodes, makes sure that each leads to the
// intended node, and asks these nodes to describe themselves. It never decides which nodes are
// members, or whom to trust.
package peers
