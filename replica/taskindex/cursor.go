package taskindex

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// cursor is the position of the last task that a search has passed. Clients see it, so it is never
// the position of a task that their token does not see.
type cursor struct {
	order    uint64 // of an unfinished task
	finished place  // of a finished task; without an ID before the first one
	ended    endedTasks
}

// endedTasks is the progress of a search among the tasks that have ended since its first page. Such
// a task moves from the unfinished to the finished part of the list, but must appear only once. All
// times are log times, and 0 before the first page.
type endedTasks struct {
	begun  int64 // time of the first page
	passed int64 // the search has passed the tasks that had ended by this time
	// A page can be full in the middle of the tasks that ended after the time in passed. The search
	// goes through them from the newest on, and has then covered the range between the fields at
	// and until.
	until int64
	at    place
}

// endedCursor is the format of a cursor with endedTasks, up to the dot before the ID.
const endedCursor = "e%d-%d-%d-%d-%d"

// String encodes the cursor. The first letter is "f" among the finished tasks, "u" among the
// unfinished ones, and "e" among the unfinished ones if the search also tracks ended tasks.
func (c cursor) String() string {
	switch e := c.ended; {
	case c.finished.id != "":
		return fmt.Sprintf("f%d.%s", c.finished.finished, c.finished.id)
	case e.begun != 0:
		return fmt.Sprintf(endedCursor+".%s", c.order, e.begun, e.passed, e.until, e.at.finished, e.at.id)
	}
	return fmt.Sprintf("u%d", c.order)
}

var errCursor = errors.New("invalid cursor: use the one from the previous page")

func parseCursor(text string) (c cursor, err error) {
	c.finished.finished = math.MaxInt64
	switch head, id, _ := strings.Cut(text, "."); {
	case text == "":
	case text[0] == 'u':
		c.order, err = strconv.ParseUint(text[1:], 10, 63)
	case text[0] == 'e':
		e := &c.ended
		e.at.id = id
		_, err = fmt.Sscanf(head, endedCursor, &c.order, &e.begun, &e.passed, &e.until, &e.at.finished)
		if c.order > math.MaxInt64 || c.String() != text {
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
