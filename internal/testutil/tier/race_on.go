//go:build race

package tier

// IsRace reports whether the tests run under the race detector.
const IsRace = true
