package work

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"farm/cmd/farm/internal/view/console"
)

func TestSlowStepSpeaksInAPipe(t *testing.T) {
	for took, lines := range map[time.Duration]int{slowStep / 2: 0, 6 * slowStep: 1} {
		synctest.Test(t, func(t *testing.T) {
			var pipe strings.Builder
			end := showActivity(&console.Streams{Err: &pipe}, "building shop")
			<-time.After(took)
			end()
			if got := pipe.String(); strings.Count(got, "still building shop") != lines {
				t.Errorf("a step of %v prints %q", took, got)
			}
		})
	}
}
