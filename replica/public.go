package replica

import (
	"farm/replica/internal/errs"
	"farm/replica/internal/security"
	"farm/replica/internal/store"
	"farm/replica/internal/streams"
)

// Limits of a node. A request beyond a limit is refused with an error that names the limit.
// Acknowledged data is never lost because of a limit.
const (
	UploadWindow = store.UploadWindow // bytes of chunks that are committed at the same time; further ones wait
)

// Times after which a worker counts as lost. The leader gives up a worker that was silent for
// LeaseTime, or whose connection broke and did not return within Grace. It gives up a worker
// after DeadTime if the worker's node does not answer heartbeats either. Workers send a message
// every BeatTime.
const (
	BeatTime = streams.BeatTime
)

// Errors of the functions of this package.
var (
	// ErrConfig means that the configuration is invalid.
	ErrConfig = errs.ErrConfig
	// ErrJoin means that the node could not become a member of the cluster.
	ErrJoin = errs.ErrJoin
	// ErrOpen means that a data folder does not belong to a secured farm.
	ErrOpen = security.ErrOpen
)

// NodeToken returns a token with the key of the node in a data folder. The token has all rights
// while the node is a member. The node may be running.
func NodeToken(dir string) (string, error) { return security.NodeToken(dir) }
