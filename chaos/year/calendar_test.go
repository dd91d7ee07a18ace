package year

import (
	"fmt"
	"os"
	"time"

	"farm/internal/base/clock"
)

// calendar divides the year into equal steps. The clocks jump to the beginning of each step, and
// then run as usual. A step is far longer than its work, so a slow machine does not change the
// tasks that are due in it.
type calendar struct {
	start time.Time
	step  time.Duration
}

// enter moves the clocks of this process and of all nodes to the beginning of a step.
func (c calendar) enter(step int) error {
	path := os.Getenv(clock.Variable)
	offset := time.Until(c.start.Add(time.Duration(step) * c.step))
	if err := os.WriteFile(path+".new", fmt.Append(nil, offset, " ", offset), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// stepAt returns the step to which a time of the farm belongs. That time can be a little behind the
// clocks.
func (c calendar) stepAt(t time.Time) int {
	return int((t.Sub(c.start) + 10*time.Second) / c.step)
}

// delayOf returns a delay that ends in the jump to the nth step after the present one.
func (c calendar) delayOf(n int) time.Duration { return time.Duration(n)*c.step - c.step/2 }
