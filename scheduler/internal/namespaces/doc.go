// Package namespaces keeps the namespaces with their items and history.
package namespaces
