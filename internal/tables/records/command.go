package records

// commandChecker skips or fails the records that give no command line, such as an object without
// the key of a placeholder.
type commandChecker struct {
	lookahead
	r              *Reader
	hasCommandLine bool // some record gives a command line; a failed input (IsFailing) does not count
}

func (c *commandChecker) next() (Record, error) {
	for {
		rec, err := c.take()
		if err != nil {
			return Record{}, err
		}
		misfit := c.r.command.Check(rec.JSON)
		if misfit == nil {
			c.hasCommandLine = c.hasCommandLine || !c.r.command.IsFailing(rec.JSON)
			return rec, nil
		}
		// Stop instead of skipping or failing every record: a placeholder is probably misspelt.
		if !c.findCommandLine() {
			return Record{}, errorAt(rec.Line, "gives no command line: %v", misfit)
		}
		cause := "gives no command line: " + misfit.Error()
		// Such a record is kept only as a failed input. Otherwise --rows has skipped it.
		if keep, _, err := c.r.applyRowRuleOrFail(unfitRow, rec.Line, cause); keep || err != nil {
			return Record{JSON: c.r.failedInput(nil, rec.Line, cause), Line: rec.Line}, err
		}
	}
}

// findCommandLine reports whether any record gives a command line: an earlier one, or one within
// the next maxLookahead bytes. If none does, the fault lies in the command and not in the record.
func (c *commandChecker) findCommandLine() bool {
	size := 0
	for !c.hasCommandLine && size < maxLookahead && c.readAhead() {
		rec := c.held[len(c.held)-1]
		size += len(rec.JSON)
		c.hasCommandLine = !c.r.command.IsFailing(rec.JSON) && c.r.command.Check(rec.JSON) == nil
	}
	return c.hasCommandLine
}
