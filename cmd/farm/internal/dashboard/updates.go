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

// An open page requests its own address again as a stream of server-sent events. serveUpdates
// renders the page at intervals and sends it, and static/live.js merges it into the document.

const (
	eventStream = "text/event-stream"

	// Intervals of live updates.
	normalRefresh = 2 * time.Second
	slowRefresh   = 10 * time.Second // for answers that are expensive for the farm
	quickRefresh  = time.Second      // while the user watches one running task or change

	// maxStreams is the number of streams that stay open for one browser. Browsers have six
	// connections to a server for all their windows, and block when streams occupy them. Further
	// streams end after one update, and the browser repeats them.
	maxStreams = 3
	// sendTimeout is the time in which a browser must accept an update.
	sendTimeout = 30 * time.Second
)

// speedup divides the intervals of updates and the lifetimes of answers. Only tests change it.
var speedup time.Duration = 1

// processID identifies this process. An open page sends back the ID with which it was rendered. So
// the server can tell it of a restart, although the restart has ended its login.
var processID = sync.OnceValue(rand.Text)

// isFromOtherProcess reports whether a request asks for updates of a page that another process has
// sent.
func isFromOtherProcess(r *http.Request) bool {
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
func serveUpdates(w http.ResponseWriter, r *http.Request, route pageRoute, v *visit) {
	staysOpen := v.streams.Add(1) <= maxStreams
	defer v.streams.Add(-1)
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(v.ctx, cancel)()
	w.Header().Set("Content-Type", eventStream)
	w.Header().Set("X-Accel-Buffering", "no") // for nginx
	var sent []byte
	for {
		s, status := route.loadScreen(ctx, v)
		html, err := render(s, "main")
		if err == nil {
			switch {
			case status == http.StatusServiceUnavailable:
				err = sendEvent(w, "lost", nil)
			case bytes.Equal(html, sent):
				err = sendEvent(w, "same", nil)
			default:
				sent = html
				err = sendEvent(w, "page", html)
			}
		}
		if s.Every == 0 { // the page has no live updates
			_ = sendEvent(w, "end", nil) // the stream ends in any case
			return
		}
		if err != nil || !staysOpen {
			return
		}
		select {
		case <-time.After(s.Every / speedup):
		case <-ctx.Done():
			return
		case <-v.ended: // the browser is signed out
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
	data := bytes.ReplaceAll(html, []byte("\n"), []byte("\ndata: ")) // each line is a field of the event
	if _, err := fmt.Fprintf(w, "event:%s\ndata: %s\n\n", name, data); err != nil {
		return err
	}
	return control.Flush()
}

// refreshFor returns the interval for a list that the farm can only send as a whole.
func refreshFor(rows int) time.Duration {
	if rows > 4*PageRows {
		return slowRefresh
	}
	return normalRefresh
}
