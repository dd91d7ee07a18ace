package consensus

import (
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"farm/replica/internal/logtypes"
)

// A raft connection begins with a hello from the node that dials: the four bytes "farm", a format
// byte, the length of an instance as one byte, and the instance of the node that it wants to
// reach (see Config.Instance). raft itself does not name the recipient. Without the hello, a leader
// would write its log to any node that now uses the address of a former member, also to a node of
// another cluster.
const (
	helloMagic   = "farm"
	helloFormat  = 1
	maxInstance  = 64              // bytes
	helloTimeout = 2 * time.Second // longest time to send or receive a hello
)

// errWrongNode is returned for a connection that is meant for another node or does not come from
// farm.
var errWrongNode = errors.New("consensus: the connection is not meant for this node")

// writeHello sends the hello for the node with the given instance.
func writeHello(c net.Conn, instance string) error {
	if len(instance) > maxInstance {
		return fmt.Errorf("consensus: the instance has %d bytes, but the limit is %d", len(instance), maxInstance)
	}
	if err := c.SetWriteDeadline(time.Now().Add(helloTimeout)); err != nil {
		return err
	}
	hello := append([]byte(helloMagic), helloFormat, byte(len(instance)))
	if _, err := c.Write(append(hello, instance...)); err != nil {
		return err
	}
	return c.SetWriteDeadline(time.Time{})
}

// readHello reads a hello and compares its instance with the instance of this node. An empty
// instance on either side matches any other: a stored configuration can lack the instance of a
// member, until that member announces itself.
func readHello(c net.Conn, instance string) error {
	if err := c.SetReadDeadline(time.Now().Add(helloTimeout)); err != nil {
		return err
	}
	var head [len(helloMagic) + 2]byte // the magic, the format and the size of the instance
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return fmt.Errorf("%w: no hello: %w", errWrongNode, err)
	}
	magic := string(head[:len(helloMagic)])
	format := head[len(helloMagic)]
	size := int(head[len(helloMagic)+1])
	if magic != helloMagic || format != helloFormat || size > maxInstance {
		return fmt.Errorf("%w: unknown format of the hello", errWrongNode)
	}
	recipient := make([]byte, size)
	if _, err := io.ReadFull(c, recipient); err != nil {
		return fmt.Errorf("%w: incomplete hello: %w", errWrongNode, err)
	}
	if size > 0 && instance != "" && string(recipient) != instance {
		return fmt.Errorf("%w: it is for instance %q, but this is instance %q", errWrongNode, recipient, instance)
	}
	return c.SetReadDeadline(time.Time{})
}

// JoinAddress returns the address of a member in the configuration. It contains the raft address,
// the API address and the instance, separated by '|'.
func JoinAddress(raftAddress, api, instance string) string {
	return logtypes.JoinAddress(raftAddress, api, instance)
}

// SplitAddress returns the fields of an address from JoinAddress. Missing fields are empty.
func SplitAddress(address string) (raftAddress, api, instance string) {
	return logtypes.SplitAddress(address)
}
