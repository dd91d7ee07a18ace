package kinds

import (
	"fmt"
	"strings"
)

// NamedTimers is the number of timers that a sentence names.
const NamedTimers = 5

// TimerTitle names a timer for people. Its method is empty if it is a cell.
func TimerTitle(id, method string) string {
	if method == "" {
		return id
	}
	return fmt.Sprintf("%s (%.200s)", id, method)
}

// TimerList returns a text such as "7 timers: a, b and 5 more", from their number and the first titles. The scheduler stores it.
func TimerList(count int, titles []string) string {
	text := fmt.Sprintf("%d timers", count)
	if count == 1 {
		text = "1 timer"
	}
	titles = titles[:min(len(titles), NamedTimers)]
	if len(titles) == 0 {
		return text
	}
	text += ": " + strings.Join(titles, ", ")
	if count > len(titles) {
		text += fmt.Sprintf(" and %d more", count-len(titles))
	}
	return text
}
