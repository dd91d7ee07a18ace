// Package access keeps the keys of the nodes, the tokens and the audit log.
package access
