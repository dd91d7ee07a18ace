package tablefile

import "time"

// Changes counts the values that a file could not store as they are.
type Changes struct {
	LongNumbers int      // numbers that became text, because a spreadsheet would change their digits
	TextTimes   int      // times that stayed text, because a spreadsheet has no such date
	ZonedTimes  int      // times that were moved from their zone to UTC
	CutTimes    int      // times that lost the last digits of their second
	Misfits     []string // columns that hold JSON, because a value does not fit their declared type
}

// noteTime counts a time that is stored in UTC, as a multiple of a unit.
func (c *Changes) noteTime(t time.Time, unit time.Duration) {
	if _, offset := t.Zone(); offset != 0 {
		c.ZonedTimes++
	}
	if time.Duration(t.Nanosecond())%unit != 0 {
		c.CutTimes++
	}
}
