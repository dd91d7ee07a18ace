package jupyter

import (
	"fmt"
	"io"
	"sync"
	"time"
	"unicode/utf8"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
	"farm/tasks"
)

// Limits of a cell's output. They keep it below the rates at which a Jupyter server discards
// messages.
const (
	// maxPrinted is the number of printed bytes that the notebook shows of one cell.
	maxPrinted = 1 << 20
	// maxDisplayed is the number of bytes of tables, pictures and other values that the notebook
	// shows of one cell.
	maxDisplayed = 32 << 20
	// flushInterval is the interval at which the kernel sends printed text and progress.
	flushInterval = 100 * time.Millisecond
)

// streamNames are the streams in the order in which a flush sends them.
var streamNames = [...]string{"stdout", "stderr"}

// output collects the output of a cell, and publishes it in few messages. It is safe for concurrent
// use.
type output struct {
	publish        func(kind string, content object)
	executionCount int // number of the cell
	// In a batch run nobody watches. The messages then do not depend on time, so each run gives the
	// same file.
	batch        bool
	stopFlushing func()

	mu                 sync.Mutex
	pending            map[string][]byte // text that is not sent yet, by stream
	printed            int               // bytes that the cell has printed
	reportedTruncation bool              // the notebook has the message that text is missing
	displayed          int               // bytes of its values
	pendingBar         *progressBar      // the bar whose newest state is not sent yet, or nil
}

func newOutput(publish func(string, object), count int, batch bool) *output {
	o := &output{publish: publish, executionCount: count, batch: batch, stopFlushing: func() {}, pending: map[string][]byte{}}
	if !batch {
		o.stopFlushing = startTicker(flushInterval, func() {
			o.mu.Lock()
			defer o.mu.Unlock()
			o.flush(false)
		})
	}
	return o
}

// streamWriter adds text to one stream of an output, up to maxPrinted.
type streamWriter struct {
	o    *output
	name string
}

func (o *output) writer(stream string) io.Writer { return streamWriter{o, stream} }

func (w streamWriter) Write(b []byte) (int, error) {
	o := w.o
	o.mu.Lock()
	defer o.mu.Unlock()
	remaining := max(maxPrinted-o.printed, 0)
	o.pending[w.name] = append(o.pending[w.name], b[:min(len(b), remaining)]...)
	o.printed += len(b)
	return len(b), nil
}

// isFull reports whether the output discards further text.
func (o *output) isFull() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.printed > maxPrinted
}

// flush sends the pending text and progress. It holds back an incomplete UTF-8 sequence at the end
// of the text if final is false, or if maxPrinted has cut the text. The caller must hold o.mu.
func (o *output) flush(final bool) {
	for _, name := range streamNames {
		text := o.pending[name]
		sendable := len(text)
		if !final || o.printed > maxPrinted {
			sendable = wholeCharacters(text)
		}
		if sendable > 0 {
			o.publish("stream", object{"name": name, "text": string(text[:sendable])})
			o.pending[name] = text[sendable:]
		}
	}
	if o.printed > maxPrinted && !o.reportedTruncation {
		o.reportedTruncation = true
		o.publish("stream", object{"name": "stderr", "text": fmt.Sprintf("\nfarm: a notebook shows only the first %d MiB that a cell prints\n", maxPrinted>>20)})
	}
	if o.pendingBar != nil {
		o.pendingBar.send()
		o.pendingBar = nil
	}
}

// wholeCharacters returns the length of text without an incomplete last character.
func wholeCharacters(text []byte) int {
	for i := len(text) - 1; i >= max(0, len(text)-utf8.UTFMax); i-- {
		if utf8.RuneStart(text[i]) {
			if !utf8.FullRune(text[i:]) {
				return i
			}
			break
		}
	}
	return len(text)
}

// close stops the periodic flushes, and sends the pending text.
func (o *output) close() {
	o.stopFlushing()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.flush(true)
}

// result shows the value of Go code.
func (o *output) result(data object) {
	o.show("execute_result", data, object{"execution_count": o.executionCount})
}

// display shows any other value.
func (o *output) display(data object) { o.show("display_data", data, object{}) }

// note shows a message of the kernel.
func (o *output) note(format string, args ...any) {
	o.display(object{"text/plain": present.Visible(fmt.Sprintf(format, args...))})
}

// show publishes a value after the pending text, up to maxDisplayed. data has the forms of the
// value by their media types, and content the other fields of the message.
func (o *output) show(kind string, data, content object) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.flush(true)
	if o.displayed > maxDisplayed {
		return
	}
	for _, form := range data {
		text, _ := form.(string)
		o.displayed += len(text)
	}
	if o.displayed > maxDisplayed {
		data = object{"text/plain": fmt.Sprintf("farm: a notebook shows only the first %d MiB of the values of a cell", maxDisplayed>>20)}
	}
	content["data"], content["metadata"] = data, object{}
	o.publish(kind, content)
}

// progressBar is a part of the output that the kernel replaces while work goes on. The mutex of the
// output guards it.
type progressBar struct {
	o    *output
	id   string // empty until the bar is visible
	data object
}

func (o *output) progressBar() *progressBar { return &progressBar{o: o} }

// set changes the bar with the next flush. total is 0 if it is unknown.
func (b *progressBar) set(done, total int64, message string) {
	if b.o.batch {
		return
	}
	b.o.mu.Lock()
	defer b.o.mu.Unlock()
	b.data = barBundle(done, total, message)
	b.o.pendingBar = b
}

// finish shows a full bar, also in a batch run.
func (b *progressBar) finish(total int64) {
	b.o.mu.Lock()
	defer b.o.mu.Unlock()
	b.data = barBundle(total, total, "")
	b.o.pendingBar = b
	b.o.flush(true)
}

// remove empties the bar if it is visible.
func (b *progressBar) remove() {
	b.o.mu.Lock()
	defer b.o.mu.Unlock()
	b.o.pendingBar = nil
	if b.id != "" {
		b.data = object{"text/plain": ""}
		b.send()
	}
}

// send shows the bar, or replaces it if it is visible. The caller must hold the output's mutex.
func (b *progressBar) send() {
	kind := "update_display_data"
	if b.id == "" {
		kind = "display_data"
		b.id = tasks.NewID()
	}
	b.o.publish(kind, object{"data": b.data, "metadata": object{}, "transient": object{"display_id": b.id}})
}

func barBundle(done, total int64, message string) object {
	text := console.ProgressText(&tasks.Progress{Done: done, Total: total, Message: message})
	data := object{"text/plain": present.Visible(text)}
	if total > 0 {
		data["text/html"] = fmt.Sprintf(`<progress value="%d" max="%d"></progress> %s`, done, total, present.EscapeHTML(text))
	}
	return data
}
