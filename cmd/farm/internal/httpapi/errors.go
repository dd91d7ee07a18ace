package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"farm/tasks"
)

// ErrorAnswer is the body of each answer with a status from 400.
type ErrorAnswer struct {
	Error ErrorDetail `json:"error" about:"reason why the request failed"`
}

// ErrorDetail is the reason why a request failed.
type ErrorDetail struct {
	Kind    string `json:"kind" about:"invalid, unauthenticated, denied, not-found, conflict, limit, unavailable, timeout, unsupported or internal; for a read also error or failed"`
	Message string `json:"message" about:"text for people"`
	Code    string `json:"code,omitempty" about:"for a mistake in the source of a job: compile, not-allowed, limit, conflict, no-function, takes-context, fold-types, package-variables, hidden-result or omitted-field; for a read of a method that is not deployed: no-method"`
}

// statusError is an error that names the HTTP status of its answer.
type statusError struct {
	status  int
	message string
}

func (r *statusError) Error() string { return r.message }

func refuse(status int, format string, args ...any) error {
	return &statusError{status, fmt.Sprintf(format, args...)}
}

func badRequest(format string, args ...any) error {
	return refuse(http.StatusBadRequest, format, args...)
}

var kindOfStatus = map[int]string{
	http.StatusBadRequest:            "invalid",
	http.StatusUnauthorized:          "unauthenticated",
	http.StatusForbidden:             "denied",
	http.StatusNotFound:              "not-found",
	http.StatusMethodNotAllowed:      "invalid",
	http.StatusConflict:              "conflict",
	http.StatusRequestEntityTooLarge: "limit",
	http.StatusTooManyRequests:       "limit",
	http.StatusInternalServerError:   "internal",
	http.StatusNotImplemented:        "unsupported",
	http.StatusServiceUnavailable:    "unavailable",
	http.StatusGatewayTimeout:        "timeout",
}

func statusOf(err error) int {
	if r, ok := errors.AsType[*statusError](err); ok {
		return r.status
	}
	_, isTaskError := errors.AsType[*tasks.TaskError](err)
	switch {
	case errors.Is(err, tasks.ErrNotFound):
		return http.StatusNotFound
	case errors.Is(err, tasks.ErrDenied):
		return http.StatusForbidden
	case errors.Is(err, tasks.ErrConflict), errors.Is(err, tasks.ErrCancelled):
		return http.StatusConflict
	case errors.Is(err, tasks.ErrNoRoom):
		return http.StatusTooManyRequests
	case errors.Is(err, tasks.ErrLimit):
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, tasks.ErrInvalid), isTaskError: // such as a value that does not fit its variable
		return http.StatusBadRequest
	case errors.Is(err, errors.ErrUnsupported):
		return http.StatusNotImplemented
	case errors.Is(err, tasks.ErrUnavailable), errors.Is(err, tasks.ErrClosed), errors.Is(err, context.Canceled):
		return http.StatusServiceUnavailable
	case errors.Is(err, tasks.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return http.StatusGatewayTimeout
	}
	return http.StatusInternalServerError
}

func writeError(w http.ResponseWriter, err error) {
	status := statusOf(err)
	switch status {
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", `Bearer realm="farm"`)
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "1")
	}
	detail := ErrorDetail{Kind: kindOfStatus[status], Message: rewordForHTTP(err.Error())}
	if finding, ok := errors.AsType[*tasks.Finding](err); ok {
		detail.Code, detail.Message = finding.Code, "the field source has a mistake: "+finding.Message
	}
	_ = writeJSON(w, status, ErrorAnswer{detail}) // encoding strings cannot fail
}
