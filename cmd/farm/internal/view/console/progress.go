package console

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"farm/internal/base/text/present"
	"farm/tasks"
)

// Progress is a line on standard error that is replaced regularly. Without a suitable
// terminal it does nothing.
type Progress struct {
	streams *Streams
	mu      sync.Mutex // serializes the calls of End
	stop    chan struct{}
	done    sync.WaitGroup

	screen   sync.Mutex // guards the following fields and the last line of the terminal
	drawn    int        // the number of lines that are on the screen
	paused   bool
	lineOpen bool // the last line has output, which the progress line must not replace
}

// EraseLine makes a terminal erase the line of the cursor.
const EraseLine = "\r\x1b[K"

// progressEvery is the interval between two updates of the progress line.
const progressEvery = 200 * time.Millisecond

// Progress shows the text that line returns, until the caller calls End.
func (s *Streams) Progress(line func() string) *Progress {
	return s.ProgressLines(func() []string { return []string{line()} })
}

// ProgressLines is Progress with several lines, which must fit on the screen.
func (s *Streams) ProgressLines(lines func() []string) *Progress {
	p := &Progress{streams: s, stop: make(chan struct{})}
	if !s.CanReplaceLine() {
		return p
	}
	s.progress.Store(p)
	p.done.Go(func() {
		tick := time.NewTicker(progressEvery)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				p.draw(lines())
			case <-p.stop:
				p.draw(nil)
				return
			}
		}
	})
	return p
}

// draw replaces the progress lines. Without lines, it only erases them.
func (p *Progress) draw(lines []string) {
	p.screen.Lock()
	defer p.screen.Unlock()
	if p.lineOpen || p.paused {
		return
	}
	for i, line := range lines {
		lines[i] = present.Visible(line)
		// EraseLine erases only the last row of a line that has wrapped, so each update would leave
		// a row behind.
		if p.streams.errWidth > 0 {
			lines[i] = present.Truncate(lines[i], p.streams.errWidth-1)
		}
	}
	text := strings.Join(lines, "\n")
	fmt.Fprint(p.streams.Err, p.eraser()+text)
	p.drawn = 0
	if text != "" {
		p.drawn = len(lines)
	}
}

// eraser returns the text that erases the drawn lines, and leaves the cursor at the beginning of
// the first one.
func (p *Progress) eraser() string {
	const lineUp = "\x1b[A"
	return EraseLine + strings.Repeat(lineUp+EraseLine, max(p.drawn-1, 0))
}

// hide erases the progress line, and locks the screen until the call of release, so that the caller
// can print whole lines. The line returns with the next update. p may be nil.
func (p *Progress) hide() (release func()) {
	if p == nil {
		return func() {}
	}
	p.screen.Lock()
	if p.drawn > 0 {
		fmt.Fprint(p.streams.Err, p.eraser())
		p.drawn = 0
	}
	return p.screen.Unlock
}

// Pause removes the progress line until the call of resume, so that the caller can print in any
// way.
func (p *Progress) Pause() (resume func()) {
	set := func(paused bool) {
		release := p.hide() // takes the lock of paused
		defer release()
		p.paused = paused
	}
	set(true)
	return func() { set(false) }
}

// End removes the progress line. Later calls do nothing.
func (p *Progress) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.stop:
	default:
		close(p.stop)
	}
	p.done.Wait()
}

// ProgressText describes the progress of an attempt in one line.
func ProgressText(p *tasks.Progress) string {
	text := fmt.Sprint(p.Done)
	if p.Total > 0 {
		text = fmt.Sprintf("%d of %d (%d%%)", p.Done, p.Total, 100*p.Done/p.Total)
	}
	if p.Message != "" {
		text += ": " + p.Message
	}
	return text
}

// Bar draws the finished part of a total, and adds both numbers.
func Bar(done, total int64) string { return fmt.Sprintf("%s %d/%d", Gauge(done, total), done, total) }

// Gauge draws the finished part of a total.
func Gauge(done, total int64) string { return gauge(done, total, 30) }

// ShortBar is Bar for a line with a long text.
func ShortBar(done, total int64) string {
	return fmt.Sprintf("%s %d/%d", gauge(done, total, 10), done, total)
}

func gauge(done, total int64, width int) string {
	full := int(int64(width) * done / max(total, 1))
	full = min(full, width)
	return fmt.Sprintf("[%s%s]", strings.Repeat("=", full), strings.Repeat(" ", width-full))
}

// TimeLeft returns the time that the remaining work takes at a rate per second.
func TimeLeft(left int64, rate float64) string {
	return time.Duration(float64(left)/rate*float64(time.Second)).Round(time.Second).String() + " left"
}

// PerSecond returns a rate as text. It shows slow rates per minute.
func PerSecond(rate float64) string {
	switch {
	case rate >= 10:
		return fmt.Sprintf("%.0f/s", rate)
	case rate >= 0.1 || rate == 0:
		return fmt.Sprintf("%.1f/s", rate)
	}
	return fmt.Sprintf("%.1f/min", rate*60)
}
