package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"farm/tasks"
)

// This file has what all pages and actions share. servePage loads a screen and renders it.
// serveAction changes the farm, and redirects to a page that shows the outcome as a notice.

const (
	// PageRows is the number of rows of a list on one page.
	PageRows = 50

	loadTimeout   = 10 * time.Second // time for all requests of one page to the farm
	actionTimeout = 30 * time.Second // the same for an action
)

// visit is one request of a signed-in browser.
type visit struct {
	*login
	args url.Values
}

func newVisit(user *login, r *http.Request) *visit { return &visit{login: user, args: r.URL.Query()} }

func (v *visit) arg(name string) string { return v.args.Get(name) }

// number returns an argument that cannot be negative. A missing one is 0.
func (v *visit) number(name string) (int, error) {
	text := strings.TrimSpace(v.arg(name))
	const bits = 53 // leaves room for sums of such numbers
	n, err := strconv.ParseUint(text, 10, bits)
	if err != nil && text != "" {
		return 0, fmt.Errorf("%w: %s must be a whole number from 0, not %.40q", tasks.ErrInvalid, name, text)
	}
	return int(n), nil
}

// pageRoute describes a page.
type pageRoute struct {
	template string
	section  string // name of its entry in the navigation
	load     func(context.Context, *visit) (*screen, error)
}

// screen is the argument of a template.
type screen struct {
	Title    string
	Command  string        // equivalent command line
	Every    time.Duration // interval of live updates; 0: none
	Data     any
	template string // empty: the template of the route

	// The server sets the other fields.
	Section string
	May     *permissions // nil if nobody is signed in
	Notice  notice
}

// notice is the message about the outcome of an action.
type notice struct {
	Text string
	Bad  bool
	Form string // the encoded fields of a small form that has failed
}

// Field returns the text for an input: the one in the form that has failed, or else the stored
// value.
func (n notice) Field(name string, stored any) any {
	typed, _ := url.ParseQuery(n.Form) // serveAction has encoded it
	if typed.Has(name) {
		return typed.Get(name)
	}
	return stored
}

// loadScreen loads a page. After an error, the screen describes the error.
func (p pageRoute) loadScreen(ctx context.Context, v *visit) (s *screen, status int) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	s, err := p.load(ctx, v)
	status = statusOf(err)
	if err == nil {
		s.template = cmp.Or(s.template, p.template)
	} else {
		s = &screen{template: "error", Title: http.StatusText(status), Data: clip(err.Error(), maxMessage)}
	}
	if status == http.StatusServiceUnavailable {
		s.Title, s.Command, s.Every = "The farm does not answer", "farm status", normalRefresh
		s.Data = "No node with a leader has answered in time. This page continues when the farm is back."
	}
	s.Section, s.May = p.section, &v.rights
	return s, status
}

// statusOf returns the HTTP status for an error, which can be nil.
func statusOf(err error) int {
	switch {
	case err == nil:
		return http.StatusOK
	case errors.Is(err, tasks.ErrNotFound):
		return http.StatusNotFound
	case errors.Is(err, tasks.ErrDenied):
		return http.StatusForbidden
	case errors.Is(err, tasks.ErrInvalid), errors.Is(err, tasks.ErrLimit):
		return http.StatusBadRequest
	case errors.Is(err, tasks.ErrConflict):
		return http.StatusConflict
	case isUnanswered(err):
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

// ignoreNotFound returns nil for tasks.ErrNotFound, and any other error unchanged. It serves the
// parts without which a page can still appear.
func ignoreNotFound(err error) error {
	if errors.Is(err, tasks.ErrNotFound) {
		return nil
	}
	return err
}

// isUnanswered reports whether a request has ended without an answer of the farm.
func isUnanswered(err error) bool {
	return errors.Is(err, tasks.ErrUnavailable) || errors.Is(err, tasks.ErrClosed) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

func servePage(w http.ResponseWriter, r *http.Request, p pageRoute, v *visit) {
	s, status := p.loadScreen(r.Context(), v)
	s.Notice = v.notices.get(v.arg("notice"))
	writeScreen(w, status, s)
}

// actionFunc changes the farm. It returns the address of the next page, also after an error, and
// the message for a success.
type actionFunc func(context.Context, *visit) (next, message string, err error)

func serveAction(w http.ResponseWriter, r *http.Request, act actionFunc, v *visit) {
	ctx, cancel := context.WithTimeout(r.Context(), actionTimeout)
	defer cancel()
	next, message, err := act(ctx, v)
	v.answers.clear()
	if isUnanswered(err) {
		message = "The farm has not answered in time. The change may still take effect."
	} else if err != nil {
		message = clip(err.Error(), maxMessage)
	}
	outcome := notice{Text: message, Bad: err != nil}
	// Keep what the user has typed, so that the next page can offer it for correction.
	if form := r.PostForm.Encode(); outcome.Bad && len(form) <= maxMessage {
		outcome.Form = form
	}
	if message != "" { // the address has only an ID, so that no link can show a false message
		next = address(next, "notice", v.notices.add(outcome))
	}
	redirect(w, next)
}

// pager describes the visible part of a list.
type pager struct {
	First, Last, Total int    // rows, counted from 1
	Previous, Next     string // addresses; empty at the ends
}

// newPager describes a page of at most size rows, which begins at the offset from. here is the
// address of the first page.
func newPager(here string, from, size, total int) pager {
	from = min(from, total)
	p := pager{First: from + 1, Last: min(from+size, total), Total: total}
	if from > 0 {
		p.Previous = address(here, "from", max(from-size, 0))
	}
	if p.Last < total {
		p.Next = address(here, "from", p.Last)
	}
	return p
}

// paged is one page of a list.
type paged[T any] struct {
	Rows  []T
	Pager pager
}

// paginate returns the rows that the argument "from" selects. here is the address of the first
// page.
func paginate[T any](v *visit, here string, all []T) (paged[T], error) {
	from, err := v.number("from")
	p := newPager(here, from, PageRows, len(all))
	return paged[T]{Rows: all[p.First-1 : p.Last], Pager: p}, err
}

// loadInParallel loads parts of a page at the same time, so that the client can batch their
// requests. It returns the error of the first part that has one.
func loadInParallel(parts ...func() error) error {
	errs := make([]error, len(parts))
	var running sync.WaitGroup
	for i, load := range parts {
		running.Go(func() { errs[i] = catchPanic(load) })
	}
	running.Wait()
	return cmp.Or(errs...)
}

// catchPanic turns a panic of load into an error. The pages can run in the process of a node, and
// package http protects only the goroutine of the request.
func catchPanic(load func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			slog.Error("a page of the dashboard has panicked", "panic", p, "stack", string(debug.Stack()))
			err = fmt.Errorf("internal error of the dashboard: %v", p)
		}
	}()
	return load()
}
