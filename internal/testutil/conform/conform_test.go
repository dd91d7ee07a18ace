package conform

import (
	"testing"

	"farm/internal/testutil/faketime"
	"farm/tasks/taskstest"
)

// TestConformance runs each case on its own farm in memory. It cannot call Run, because a test on
// the fake clock cannot have subtests.
func TestConformance(t *testing.T) {
	for _, c := range cases() {
		t.Run(c.name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				s := &suite{addrs: []string{taskstest.New(t).Addr()}}
				s.Client = s.dial(t)
				c.test(t, s)
			})
		})
	}
}
