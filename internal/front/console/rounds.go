package console

import (
	"strconv"
	"strings"
	"time"

	"farm/internal/base/text/present"
	"farm/tasks"
)

const (
	// paceWindow is the least time over which a RoundMeter measures, once a loop has run so long.
	paceWindow = 10 * time.Second
	// valueColumns limits a value on the progress line, which must not wrap.
	valueColumns = 16
)

// RoundMeter measures the pace of a loop. The zero value is ready.
type RoundMeter struct {
	// The rate counts from older to newest. Each mark is the first sight of its round, so slow
	// rounds do not make the rate jump. recent replaces older after paceWindow.
	older, recent, newest roundMark
	hasSeen               bool
}

type roundMark struct {
	rounds int
	at     time.Time // zero if the meter has not seen this round end
}

// RoundsRun returns the number of rounds that a loop has run, whether they are stored or not.
func RoundsRun(l *tasks.Loop) int { return max(l.Done, l.RunningRound-1) }

// Figures returns the rate, the remaining time and the newest value of a loop, as far as they are known.
func (m *RoundMeter) Figures(l *tasks.Loop, now time.Time) string {
	var parts []string
	if rate := m.rate(RoundsRun(l), now); rate > 0 {
		parts = append(parts, PerSecond(rate))
		if left := int64(l.Rounds - RoundsRun(l)); float64(left)/rate < maxTimeLeft.Seconds() {
			parts = append(parts, TimeLeft(left, rate))
		}
	}
	if l.Value != "" {
		parts = append(parts, "value "+shortValue(l.Value))
	}
	return strings.Join(parts, ", ")
}

// maxTimeLeft is the longest time that Figures shows. A loop with more rounds relies on a vote.
const maxTimeLeft = 1000 * time.Hour

// rate returns rounds per second, or 0 until the meter has seen two rounds end.
func (m *RoundMeter) rate(rounds int, now time.Time) float64 {
	switch {
	case !m.hasSeen || rounds < m.newest.rounds: // a loss has dropped rounds
		*m = RoundMeter{hasSeen: true, newest: roundMark{rounds: rounds}}
	case rounds > m.newest.rounds:
		m.newest = roundMark{rounds, now}
		if m.older.at.IsZero() {
			m.older, m.recent = m.newest, m.newest
		} else if now.Sub(m.recent.at) >= paceWindow {
			m.older, m.recent = m.recent, m.newest
		}
	}
	elapsed := m.newest.at.Sub(m.older.at)
	if elapsed <= 0 {
		return 0
	}
	return float64(m.newest.rounds-m.older.rounds) / elapsed.Seconds()
}

// shortValue rounds a fraction to four digits, and cuts any other long value.
func shortValue(value string) string {
	number, err := strconv.ParseFloat(value, 64)
	if err == nil && strings.Contains(value, ".") {
		return strconv.FormatFloat(number, 'g', 4, 64)
	}
	return present.Truncate(strings.Join(strings.Fields(value), " "), valueColumns)
}
