package taskopts

import (
	"fmt"
	"strconv"
)

// Values of the option FailAfterLosses.
const (
	NeverFail    = -1 // no number of lost workers fails the task
	MaxLossLimit = 1_000_000
)

// ParseLossLimit returns the value of FailAfterLosses for the text of its flag. It refuses 0, which
// would select the default although it reads like the strictest limit.
func ParseLossLimit(text string) (int, error) {
	if text == "never" {
		return NeverFail, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > MaxLossLimit {
		return 0, fmt.Errorf(`use a number from 1 to %d, or "never"`, MaxLossLimit)
	}
	return n, nil
}
