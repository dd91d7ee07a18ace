package records

// lineChecker skips or fails the records that give no command line, such as an object without the
// key of a placeholder.
type lineChecker struct {
	lookahead
	r       *Reader
	hasLine bool // some record gives a command line
}

func (c *lineChecker) next() (Record, error) {
	for {
		rec, err := c.take()
		if err != nil {
			return Record{}, err
		}
		misfit := c.r.command.Check(rec.JSON)
		if misfit == nil {
			c.hasLine = c.hasLine || !c.r.command.IsFailing(rec.JSON)
			return rec, nil
		}
		// Stop instead of skipping or failing every record: a placeholder is probably misspelt.
		if !c.findsLine() {
			return Record{}, at(rec.Line, "gives no command line: %v", misfit)
		}
		cause := "gives no command line: " + misfit.Error()
		if keep, _, err := c.r.settleUnfit(unfitRow, rec.Line, cause); keep || err != nil {
			return Record{c.r.failedInput(nil, rec.Line, cause), rec.Line}, err
		}
	}
}

// findsLine reports whether any record gives a command line: an earlier one, or one within the next
// maxLookahead bytes. If none does, the fault lies in the command and not in the record.
func (c *lineChecker) findsLine() bool {
	for size := 0; !c.hasLine && size < maxLookahead && c.hold(); {
		rec := c.held[len(c.held)-1]
		size += len(rec.JSON)
		c.hasLine = !c.r.command.IsFailing(rec.JSON) && c.r.command.Check(rec.JSON) == nil
	}
	return c.hasLine
}
