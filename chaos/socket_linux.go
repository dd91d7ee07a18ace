package chaos

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// This file finds the inode of a TCP socket. With it, a proxy finds the process that has opened a
// connection (network.openedBy).

// socketInode returns the inode of the socket that is bound to local and connected to remote, or
// "".
func socketInode(local, remote *net.TCPAddr) string {
	if inode, err := queryInode(local, remote); err == nil {
		return inode
	}
	return searchInode(local, remote)
}

// sockDiagByFamily is the type of the messages below. The manual page sock_diag(7) describes their
// fields.
const sockDiagByFamily = 20

// socketID is struct inet_diag_sockid. Its ports and addresses are in network order.
type socketID struct {
	LocalPort, RemotePort [2]byte
	Local, Remote         [16]byte
	Interface             uint32
	Cookie                uint64
}

// socketQuestion is a message with struct inet_diag_req_v2.
type socketQuestion struct {
	Header           syscall.NlMsghdr
	Family, Protocol uint8
	_                [2]byte
	States           uint32
	ID               socketID
}

// socketAnswer is a message with struct inet_diag_msg.
type socketAnswer struct {
	Header syscall.NlMsghdr
	_      [4]byte
	_      socketID
	_      [4]uint32
	Inode  uint32
}

// queryInode asks the kernel about one socket. Some kernels do not answer such questions.
func queryInode(local, remote *net.TCPAddr) (string, error) {
	// With all bits set, States accepts each state, and Cookie each socket.
	q := socketQuestion{Family: syscall.AF_INET, Protocol: syscall.IPPROTO_TCP, States: math.MaxUint32, ID: socketID{Cookie: math.MaxUint64}}
	q.Header = syscall.NlMsghdr{Len: uint32(binary.Size(q)), Type: sockDiagByFamily, Flags: syscall.NLM_F_REQUEST}
	binary.BigEndian.PutUint16(q.ID.LocalPort[:], uint16(local.Port))
	binary.BigEndian.PutUint16(q.ID.RemotePort[:], uint16(remote.Port))
	copy(q.ID.Local[:], local.IP.To4())
	copy(q.ID.Remote[:], remote.IP.To4())

	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, syscall.NETLINK_INET_DIAG)
	if err != nil {
		return "", err
	}
	kernel := os.NewFile(uintptr(fd), "sock_diag")
	defer kernel.Close()
	if err := binary.Write(kernel, binary.NativeEndian, q); err != nil {
		return "", err
	}
	message := make([]byte, os.Getpagesize())
	n, err := kernel.Read(message)
	if err != nil {
		return "", err
	}
	var answer socketAnswer
	if err := binary.Read(bytes.NewReader(message[:n]), binary.NativeEndian, &answer); err != nil {
		return "", err
	}
	if answer.Header.Type != sockDiagByFamily {
		return "", errors.New("the kernel has not found the socket")
	}
	return strconv.FormatUint(uint64(answer.Inode), 10), nil
}

// searchInode finds the inode in the table of all sockets. It is only the fallback, because reading
// that table takes many milliseconds. On a busy machine, nodes can give up their connections
// meanwhile, and open new ones faster than the proxies identify them.
func searchInode(local, remote *net.TCPAddr) string {
	b, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return ""
	}
	hex := func(a *net.TCPAddr) string {
		return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(a.IP.To4()), a.Port)
	}
	want := " " + hex(local) + " " + hex(remote) + " "
	for line := range strings.Lines(string(b)) {
		if !strings.Contains(line, want) {
			continue
		}
		const inodeColumn = 9
		if columns := strings.Fields(line); len(columns) > inodeColumn {
			return columns[inodeColumn]
		}
	}
	return ""
}
