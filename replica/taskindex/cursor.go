package taskindex

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// A search lists the unfinished tasks first, in the order of their submission, and then the
// finished ones, the newest first. It returns one page for each request, with a cursor from which
// the next request continues.

// cursor is the position of the last task that a search has passed. Clients see it, so it is never
// the position of a task that their token does not see.
type cursor struct {
	order    uint64   // the Order, or number of submission, of an unfinished task
	finished position // of a finished task; without an ID before the first one
	ended    endedTasks
}

// endedTasks is the progress of a search among the tasks that have ended since its first page. Such
// a task moves from the unfinished to the finished part of the list, but must appear only once. All
// times are log times, and 0 before the first page.
type endedTasks struct {
	firstPage int64 // time of the first page
	passed    int64 // the search has passed the tasks that had ended by this time
	// If a page was full in the middle of the tasks that ended after passed, the search continues
	// among them. It goes from the newest to the oldest: it began at the time until, and has come
	// down to the position at.
	until int64
	at    position
}

// endedCursor is the format of a cursor with endedTasks, up to the dot before the ID.
const endedCursor = "e%d-%d-%d-%d-%d"

// String encodes the cursor. The first letter is "f" among the finished tasks, "u" among the
// unfinished ones, and "e" among the unfinished ones if the search also tracks ended tasks.
func (c cursor) String() string {
	switch ended := c.ended; {
	case c.finished.id != "":
		return fmt.Sprintf("f%d.%s", c.finished.finished, c.finished.id)
	case ended.firstPage != 0:
		return fmt.Sprintf(endedCursor+".%s", c.order, ended.firstPage, ended.passed, ended.until, ended.at.finished, ended.at.id)
	}
	return fmt.Sprintf("u%d", c.order)
}

var errCursor = errors.New("invalid cursor: use the one from the previous page")

// parseCursor decodes a result of cursor.String. The empty text is the cursor of the first page.
func parseCursor(text string) (c cursor, err error) {
	c.finished = endOfTable
	head, id, _ := strings.Cut(text, ".")
	switch {
	case text == "":
		return c, nil
	case text[0] == 'u':
		c.order, err = strconv.ParseUint(text[1:], 10, 63) // at most math.MaxInt64
	case text[0] == 'e':
		ended := &c.ended
		ended.at.id = id
		_, err = fmt.Sscanf(head, endedCursor, &c.order, &ended.firstPage, &ended.passed, &ended.until, &ended.at.finished)
		if c.order > math.MaxInt64 || c.String() != text { // Sscanf ignores trailing text
			err = errCursor
		}
	case text[0] == 'f' && id != "":
		c.finished.id = id
		c.finished.finished, err = strconv.ParseInt(head[1:], 10, 64)
	default:
		err = errCursor
	}
	if err != nil {
		return c, errCursor
	}
	return c, nil
}
