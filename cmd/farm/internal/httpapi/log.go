package httpapi

import (
	"net/http"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/memory"
)

// followLog sends what "farm logs -f" prints, and ends with the task.
func followLog(c *call) error {
	info, err := c.getTask(c.r.PathValue("id"))
	if err != nil {
		return err
	}
	c.w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w := flusher{c.w}
	out := console.NewOutput(&console.Streams{Out: w, Err: w})
	if info.State.Final() || c.r.Method == http.MethodHead {
		out.Finish(info)
		return nil
	}
	c.dropResult()      // the request holds no memory while it waits
	_, _ = w.Write(nil) // sends the header; if the client is gone, the context ends
	for event, err := range c.farm.Watch(memory.ForResults(c.r.Context(), c.reserveResult), info.ID) {
		if err != nil {
			continue // the watch ends, and the connection is broken below
		}
		switch {
		case event.Output != nil:
			out.Add(event.Output)
		case event.Task != nil: // the task has ended
			out.Finish(event.Task)
			renewWriteDeadline(c.w)
			return nil
		}
	}
	panic(http.ErrAbortHandler) // breaks the connection, so that the client does not take the log for complete
}

// flusher sends each piece of text at once.
type flusher struct{ w http.ResponseWriter }

func (f flusher) Write(p []byte) (int, error) {
	renewWriteDeadline(f.w)
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(f.w).Flush()
}
