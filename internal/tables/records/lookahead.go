package records

// maxLookahead is the number of bytes of further records that a reader searches for evidence, such
// as the order of day and month, or a key that the current record lacks.
const maxLookahead = 16 << 20

// lookahead lets a reader see records before their turn.
type lookahead struct {
	scanner scanner
	held    []Record // records that the scanner has returned before their turn
	heldErr error    // the error that follows them
}

// readAhead reads a further record into held, and reports whether there is one.
func (l *lookahead) readAhead() bool {
	if l.heldErr != nil {
		return false
	}
	rec, err := l.scanner.next()
	if err != nil {
		l.heldErr = err
		return false
	}
	l.held = append(l.held, rec)
	return true
}

// take returns the first held record, or else the next one of the scanner.
func (l *lookahead) take() (rec Record, err error) {
	if len(l.held) > 0 {
		rec = l.held[0]
		l.held = l.held[1:]
		return rec, nil
	}
	if l.heldErr == nil {
		rec, l.heldErr = l.scanner.next()
	}
	return rec, l.heldErr
}
