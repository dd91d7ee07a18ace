package leaderstream

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
)

// StopError returns the error with which the leader ends the stream of a worker that an operator
// has stopped.
func StopError(worker string) error {
	s := status.Newf(codes.PermissionDenied, "an operator has stopped worker %s", worker)
	if detailed, err := s.WithDetails(&api.StopWorker{Worker: worker}); err == nil {
		s = detailed
	}
	return s.Err()
}

// Stopped reports whether a stream has ended with a StopError.
func Stopped(err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		_, stop := detail.(*api.StopWorker)
		return stop
	})
}
