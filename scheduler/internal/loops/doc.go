// Package loops keeps steps and loops.
package loops
