//go:build slow

package tier

// IsNightly reports whether the tests run with the build tag slow.
const IsNightly = true
