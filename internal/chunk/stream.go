package chunk

// Cutter cuts a value that is written to it into the same pieces as Cut. It holds at most
// MaxBytes of the value. Create it with NewCutter.
type Cutter struct {
	emit   func([]byte) error
	rest   []byte // the bytes after the last chunk
	offset uint64 // of rest in the value
}

// NewCutter returns a Cutter that calls emit with the bytes of each chunk. They are valid only
// during that call.
func NewCutter(emit func([]byte) error) *Cutter { return &Cutter{emit: emit} }

// Write adds bytes to the value. Its errors are those of emit.
func (c *Cutter) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		n := min(len(p)-written, MaxBytes-len(c.rest))
		c.rest = append(c.rest, p[written:written+n]...)
		written += n
		if len(c.rest) == MaxBytes { // later bytes cannot move the end of this chunk
			err = c.cut()
		}
	}
	return written, err
}

// Finish ends the value.
func (c *Cutter) Finish() error {
	for len(c.rest) > 0 {
		if err := c.cut(); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cutter) cut() error {
	n := ruleAt(c.offset).length(c.rest)
	c.offset += uint64(n)
	err := c.emit(c.rest[:n:n])
	c.rest = c.rest[:copy(c.rest, c.rest[n:])]
	return err
}
