package chunk

// Cutter cuts a value that is written to it into the same pieces as Cut. It holds at most
// MaxBytes of the value. Create it with NewCutter.
type Cutter struct {
	emit    func([]byte) error
	pending []byte // the bytes after the last chunk
	offset  uint64 // of pending in the value
}

// NewCutter returns a Cutter that calls emit with the bytes of each chunk. They are valid only
// during that call.
func NewCutter(emit func([]byte) error) *Cutter { return &Cutter{emit: emit} }

// Write adds bytes to the value. Its errors are those of emit.
func (c *Cutter) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		n := min(len(p)-written, MaxBytes-len(c.pending))
		c.pending = append(c.pending, p[written:written+n]...)
		written += n
		if len(c.pending) == MaxBytes { // later bytes cannot move the end of this chunk
			err = c.cut()
		}
	}
	return written, err
}

// Finish ends the value.
func (c *Cutter) Finish() error {
	for len(c.pending) > 0 {
		if err := c.cut(); err != nil {
			return err
		}
	}
	return nil
}

// cut emits the first chunk of the pending bytes, and moves the others to the front.
func (c *Cutter) cut() error {
	n := ruleAt(c.offset).length(c.pending)
	c.offset += uint64(n)
	err := c.emit(c.pending[:n:n])
	c.pending = c.pending[:copy(c.pending, c.pending[n:])]
	return err
}
