package kinds

import (
	"fmt"
	"strings"
)

// This file words the lists of an object's timers and open requests in messages for people.

// MaxListedTimers is the greatest number of timers or requests that one list names.
const MaxListedTimers = 5

// TimerTitle names a timer for people. Its method is empty if it is a cell.
func TimerTitle(id, method string) string {
	if method == "" {
		return id
	}
	return fmt.Sprintf("%s (%.200s)", id, method)
}

// TimerList returns a text such as "7 timers: a, b and 5 more", from the number of timers and the
// titles of the first few. The scheduler stores the text, so the wording must not change.
func TimerList(count int, titles []string) string { return countedList("timer", count, titles) }

// RequestTitle names a request for people, with the method that gets its reply.
func RequestTitle(id, replyMethod string) string {
	return fmt.Sprintf("%s (for %.200s)", id, replyMethod)
}

// RequestList is like TimerList for open requests, but returns "" if there are none.
func RequestList(count int, titles []string) string {
	if count == 0 {
		return ""
	}
	return countedList("open request", count, titles)
}

func countedList(noun string, count int, titles []string) string {
	text := fmt.Sprintf("%d %s", count, noun)
	if count != 1 {
		text += "s"
	}
	titles = titles[:min(len(titles), MaxListedTimers)]
	if len(titles) == 0 {
		return text
	}
	text += ": " + strings.Join(titles, ", ")
	if count > len(titles) {
		text += fmt.Sprintf(" and %d more", count-len(titles))
	}
	return text
}
