package conn

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/internal/command/argv"
	"farm/internal/work/warning"
)

// Errors of calls. Package tasks exports and describes them.
var (
	ErrNotFound    = errors.New("not found")
	ErrConflict    = errors.New("conflict")
	ErrLimit       = errors.New("limit reached")
	ErrNoRoom      = errors.New("no room at present")
	ErrNoMethod    = errors.New("no such method")
	ErrInvalid     = errors.New("invalid")
	ErrUnavailable = errors.New("farm is unavailable")
	ErrTimeout     = error(timeoutError{})
	ErrDenied      = errors.New("permission denied")
	ErrClosed      = errors.New("client is closed")
	ErrDataLost    = errors.New("data is lost")
)

// timeoutError matches context.DeadlineExceeded. It is the cause with which the context of a
// handler ends, and packages such as net/http return that cause in the place of the context's
// error.
type timeoutError struct{}

func (timeoutError) Error() string { return "timed out" }

func (timeoutError) Unwrap() error { return context.DeadlineExceeded }

// Timeout lets a net.Error that wraps the error report a timeout.
func (timeoutError) Timeout() bool { return true }

// ErrStalled means that a node has been silent for too long.
var ErrStalled = errors.New("the node does not answer")

// Further reasons for leaving a node.
var (
	errRefused = errors.New("the node finds no leader")
	errMove    = errors.New("another node is the leader")
)

// ReplyError returns the Go error for the error of a reply.
func ReplyError(e *api.Error) error {
	sentinel := ErrInvalid
	switch e.Code {
	case api.Code_NOT_FOUND:
		sentinel = ErrNotFound
	case api.Code_CONFLICT:
		sentinel = ErrConflict
	case api.Code_DENIED:
		sentinel = ErrDenied
	case api.Code_DATA_LOST:
		sentinel = ErrDataLost
	case api.Code_LIMIT:
		sentinel = ErrLimit
	case api.Code_TIMEOUT:
		sentinel = ErrTimeout
	case api.Code_UNAVAILABLE, api.Code_NOT_LEADER:
		sentinel = ErrUnavailable
	}
	if r := e.Replay; r != nil { // the ID is in use: the error tells the user how to run the work again
		return &warning.RerunError{
			Err:  &refusalError{sentinel: sentinel, message: warning.WithSafeAdvice(r.Cause)},
			Stop: r.Stop, Remove: r.Remove, CancelTimers: r.CancelTimers,
			KeepsID: r.KeepsId, NeedsNewIDs: r.NeedsNewIds, Edited: r.Edited, Resume: r.Missing,
		}
	}
	if e.Message == "" && e.Reason == api.Reason_REASON_UNSPECIFIED {
		return sentinel
	}
	return &refusalError{sentinel: sentinel, reason: e.Reason, message: warning.WithSafeAdvice(e.Message)}
}

// isRetriable reports whether a code only means that this node cannot serve a call at present.
func isRetriable(code api.Code) bool {
	return code == api.Code_UNAVAILABLE || code == api.Code_NOT_LEADER
}

// refusalError is the error of a reply.
type refusalError struct {
	sentinel error // stands for the code
	reason   api.Reason
	message  string
}

func (e *refusalError) Error() string { return e.sentinel.Error() + ": " + e.message }

func (e *refusalError) Unwrap() error { return e.sentinel }

func (e *refusalError) Is(target error) bool {
	switch e.reason {
	case api.Reason_NO_ROOM, api.Reason_UPLOADS_FULL:
		return target == ErrNoRoom
	case api.Reason_NO_METHOD:
		return target == ErrNoMethod
	}
	return false
}

// RefusedFor reports whether err is the refusal of a node with this reason.
func RefusedFor(err error, reason api.Reason) bool {
	e, ok := errors.AsType[*refusalError](err)
	return ok && e.reason == reason
}

// ContextError returns the error of a call whose context has ended.
func ContextError(ctx context.Context) error {
	if err := ctx.Err(); errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w: %w", ErrTimeout, err)
	}
	return context.Cause(ctx)
}

// Denial returns an error that wraps ErrDenied if err means that the farm refuses the client, and
// nil otherwise.
func Denial(err error) error {
	switch code := status.Code(err); {
	case errors.Is(err, ErrDenied):
		return err
	case code == codes.Unauthenticated, code == codes.PermissionDenied:
		return fmt.Errorf("%w: %s", ErrDenied, status.Convert(err).Message())
	}
	return nil
}

// CallError is the error of one of several calls.
type CallError struct {
	Index, Calls int
	Err          error
}

func (e *CallError) Error() string { return fmt.Sprintf("call %d of %d: %v", e.Index, e.Calls, e.Err) }

func (e *CallError) Unwrap() error { return e.Err }

// Invalid returns the error of a request that this machine has refused.
func Invalid(err error) error {
	if errors.Is(err, argv.ErrLimit) || errors.Is(err, bundle.ErrLimit) {
		return fmt.Errorf("%w: %w", ErrLimit, err)
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}
