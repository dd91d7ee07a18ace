// Package peers holds the connections to the API of other nodes, and asks these nodes to describe
// themselves. It never decides which nodes are members, or whom to trust.
package peers
