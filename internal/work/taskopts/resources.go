package taskopts

import (
	"maps"
	"slices"
	"time"

	"farm/internal/work/resources"
)

// DefaultTimeout is the timeout that workers apply to a task without one, unless they are
// configured otherwise.
const DefaultTimeout = 10 * time.Minute

// timeout returns the timeout of a request. The default must not end a task that keeps to its
// stated duration.
func (o *Values) timeout() time.Duration {
	if o.Timeout == 0 && 2*o.Duration > DefaultTimeout {
		return min(2*o.Duration, MaxAhead)
	}
	return o.Timeout
}

// checkResources checks what the limits in Table do not cover.
func (o *Values) checkResources() error {
	switch {
	case o.Timeout > 0 && o.Duration > o.Timeout:
		return optionError("Duration", "%v is longer than the timeout of %v, which would end each attempt too early: raise the timeout", o.Duration, o.Timeout)
	case o.Memory != 0:
		if err := (resources.Amounts{Memory: o.Memory}).Check(); err != nil {
			return optionError("Memory", "%v", err)
		}
	}
	if len(o.Resources) == 0 {
		return nil
	}
	if len(o.Resources) > resources.MaxCounted {
		return optionError("Resources", "there are %d counted resources; the limit is %d", len(o.Resources), resources.MaxCounted)
	}
	for _, name := range slices.Sorted(maps.Keys(o.Resources)) {
		if err := resources.CheckCount(name, int64(o.Resources[name])); err != nil {
			return optionError("Resources", "%v", err)
		}
	}
	return nil
}

// Counts converts counted resources between the types of options and of messages. It returns nil
// for none.
func Counts[To, From int | uint32](from map[string]From) map[string]To {
	if len(from) == 0 {
		return nil
	}
	to := make(map[string]To, len(from))
	for name, n := range from {
		to[name] = To(n)
	}
	return to
}
