// Package retention keeps finished tasks and jobs until they expire.
package retention
