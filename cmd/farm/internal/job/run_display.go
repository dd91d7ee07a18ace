package job

import (
	"io"

	"farm/tasks"
)

// commandDisplay returns the display that writes the output of commands.
func (a *actions) commandDisplay(bool) display {
	return display{text: func(w io.Writer, r tasks.InputResult) error {
		out, err := tasks.CommandOutput(r.Value)
		if err == nil {
			_, err = w.Write(out)
		}
		return err
	}}
}
