//go:build !linux

package diskreplay

import "testing"

// Record skips the test, because only Linux reports the changes.
func Record(t testing.TB, _ func(dir string) error, _ func(dir string, mark func(string)) error) *Recording {
	t.Skip("recording changes to files needs Linux")
	return nil
}
