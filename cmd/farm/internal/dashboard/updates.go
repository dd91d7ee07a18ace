package dashboard

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"sync"
	"time"
)

const (
	eventStream = "text/event-stream"

	// Intervals of live updates.
	normalPace = 2 * time.Second
	slowPace   = 10 * time.Second // for answers that are expensive for the farm
	quickPace  = time.Second      // while the user watches one running task or change

	// maxStreams is the number of streams that stay open for one browser. Browsers have six
	// connections to a server for all their windows, and block when streams occupy them. Further
	// streams end after one update, and the browser repeats them.
	maxStreams = 3
	// sendTimeout is the time in which a browser must accept an update.
	sendTimeout = 30 * time.Second
)

// haste divides the intervals of updates and the lifetimes of answers. Only tests change it.
var haste time.Duration = 1

// processID identifies this process. An open page sends back the ID with which it was rendered. So
// the server can tell it of a restart, although the restart has ended its login.
var processID = sync.OnceValue(rand.Text)

// isOfOtherProcess reports whether a request asks for updates of a page that another process has
// sent.
func isOfOtherProcess(r *http.Request) bool {
	id := r.URL.Query().Get("process")
	return r.Header.Get("Accept") == eventStream && id != "" && id != processID()
}

// serveRestart sends the event "restarted".
func serveRestart(w http.ResponseWriter) {
	w.Header().Set("Content-Type", eventStream)
	_ = sendEvent(w, "restarted", nil) // the stream ends in any case
}

// serveUpdates sends events about a page until the browser leaves:
//
//	page  the new content
//	same  the content has not changed
//	lost  the farm does not answer; the browser keeps the old content
//	end   the content will not change again
func serveUpdates(w http.ResponseWriter, r *http.Request, p pageRoute, v *visit) {
	stays := v.streams.Add(1) <= maxStreams
	defer v.streams.Add(-1)
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(v.ctx, cancel)()
	w.Header().Set("Content-Type", eventStream)
	w.Header().Set("X-Accel-Buffering", "no") // for nginx
	var sent []byte
	for {
		s, status := p.open(ctx, v)
		html, err := render(s, "main")
		switch {
		case err != nil:
		case status == http.StatusServiceUnavailable:
			err = sendEvent(w, "lost", nil)
		case bytes.Equal(html, sent):
			err = sendEvent(w, "same", nil)
		default:
			sent, err = html, sendEvent(w, "page", html)
		}
		if s.Every == 0 {
			_ = sendEvent(w, "end", nil) // the stream ends in any case
			return
		}
		if err != nil || !stays {
			return
		}
		select {
		case <-time.After(s.Every / haste):
		case <-ctx.Done():
			return
		case <-v.ended:
			return
		}
	}
}

func sendEvent(w http.ResponseWriter, name string, html []byte) error {
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(sendTimeout)) // not every ResponseWriter has deadlines
	// A carriage return in user text would end the field. HTML treats it as a newline too.
	for _, end := range []string{"\r\n", "\r"} {
		html = bytes.ReplaceAll(html, []byte(end), []byte("\n"))
	}
	if _, err := fmt.Fprintf(w, "event:%s\ndata: %s\n\n", name, bytes.ReplaceAll(html, []byte("\n"), []byte("\ndata: "))); err != nil {
		return err
	}
	return control.Flush()
}

// paceFor returns the interval for a list that the farm can only send as a whole.
func paceFor(rows int) time.Duration {
	if rows > 4*PageRows {
		return slowPace
	}
	return normalPace
}
