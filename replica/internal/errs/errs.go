package errs

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/chunk/transfer"
)

var (
	// ErrConfig means that the configuration is invalid.
	ErrConfig = errors.New("invalid configuration")
	// ErrJoin means that the node could not become a member of the cluster.
	ErrJoin = errors.New("could not join the cluster")
)

// ErrUnreachable means that a chunk is on none of the nodes that answer. Another try can succeed.
var ErrUnreachable = errors.New("the nodes that answer lack a chunk")

// ErrStopping ends the gRPC calls of a node that stops.
var ErrStopping = status.Error(codes.Unavailable, "the node is stopping")

// API returns an error for the Error field of a reply to a client.
func API(code api.Code, format string, args ...any) *api.Error {
	return &api.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// NoRoom is like API, for a request that is refused because other requests have used up a limit.
func NoRoom(format string, args ...any) *api.Error {
	return &api.Error{Code: api.Code_LIMIT, Reason: api.Reason_NO_ROOM, Message: fmt.Sprintf(format, args...)}
}

// Final returns a *transfer.RefusedError, which tells the caller that another try of the request
// would fail too.
func Final(code api.Code, format string, args ...any) error {
	return &transfer.RefusedError{Err: API(code, format, args...)}
}

// Conflict returns a final error for a request that does not fit the state of the farm.
func Conflict(format string, args ...any) error {
	return Final(api.Code_CONFLICT, format, args...)
}

// Reason returns the cause of a failed call, without the text that gRPC adds.
func Reason(err error) string {
	text := status.Convert(err).Message()
	// gRPC wraps the error of a connection as: connection error: desc = "cause"
	if _, cause, wrapped := strings.Cut(text, "desc = "); wrapped {
		text = strings.Trim(cause, `"`)
	}
	return strings.TrimPrefix(text, "transport: Error while dialing: ")
}
