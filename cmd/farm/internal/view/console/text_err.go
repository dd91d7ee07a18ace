package console

import "io"

// TextErr is like TextOut, for standard error.
func (s *Streams) TextErr() io.Writer { return errorText{s} }

type errorText struct{ s *Streams }

func (t errorText) Write(b []byte) (int, error) {
	defer t.s.bar.Load().hide()()
	if bar := t.s.bar.Load(); bar != nil && len(b) > 0 {
		bar.lineOpen = b[len(b)-1] != '\n'
	}
	return t.s.Err.Write(b)
}
