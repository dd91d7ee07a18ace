//go:build !linux

package tunnel

import (
	"errors"
	"net"
)

func checkOwner(*net.UnixConn) error { return errors.New("a worker of --ssh needs Linux") }
