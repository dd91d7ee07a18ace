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

// timeout returns the timeout for a request, where 0 means the default. A task without a timeout
// gets twice its stated duration if the default is shorter than that.
func (v *Values) timeout() time.Duration {
	if v.Timeout == 0 && 2*v.Duration > DefaultTimeout {
		return min(2*v.Duration, MaxAhead)
	}
	return v.Timeout
}

// checkResources checks what the limits in Table do not cover.
func (v *Values) checkResources() error {
	if v.Timeout > 0 && v.Duration > v.Timeout {
		return optionError("Duration", "%v is longer than the timeout of %v, which would end each attempt too early: raise the timeout", v.Duration, v.Timeout)
	}
	if v.Memory != 0 {
		if err := (resources.Amounts{Memory: v.Memory}).Check(); err != nil {
			return optionError("Memory", "%v", err)
		}
	}
	if len(v.Resources) == 0 {
		return nil
	}
	if len(v.Resources) > resources.MaxCounted {
		return optionError("Resources", "there are %d counted resources; the limit is %d", len(v.Resources), resources.MaxCounted)
	}
	for _, name := range slices.Sorted(maps.Keys(v.Resources)) {
		if err := resources.CheckCount(name, int64(v.Resources[name])); err != nil {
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
