package console

import (
	"strconv"
	"strings"
	"time"

	"farm/internal/base/text/present"
	"farm/tasks"
)

// valueColumns limits a value on the progress line, which must not wrap.
const valueColumns = 16

// RoundMeter measures the pace of a loop. The zero value is ready.
type RoundMeter struct{ pace present.Pace }

// RoundsRun returns the number of rounds that a loop has run, whether they are stored or not.
func RoundsRun(l *tasks.Loop) int { return max(l.Done, l.RunningRound-1) }

// Figures returns the rate, the remaining time and the newest value of a loop, as far as they are
// known.
func (m *RoundMeter) Figures(l *tasks.Loop, now time.Time) string {
	var parts []string
	if rate := m.pace.Rate(RoundsRun(l), now); rate > 0 {
		parts = append(parts, PerSecond(rate))
		if left := int64(l.Rounds - RoundsRun(l)); float64(left)/rate < present.MaxTimeLeft.Seconds() {
			parts = append(parts, TimeLeft(left, rate))
		}
	}
	if l.Value != "" {
		parts = append(parts, "value "+shortValue(l.Value))
	}
	return strings.Join(parts, ", ")
}

// shortValue rounds a fraction to four digits, and cuts any other long value.
func shortValue(value string) string {
	number, err := strconv.ParseFloat(value, 64)
	if err == nil && strings.Contains(value, ".") {
		return strconv.FormatFloat(number, 'g', 4, 64)
	}
	return present.Truncate(strings.Join(strings.Fields(value), " "), valueColumns)
}
