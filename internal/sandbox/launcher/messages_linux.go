//go:build linux && (amd64 || arm64) && !portable

package launcher

import (
	"encoding/binary"
	"io"
	"syscall"

	"farm/internal/base/wire"
	"farm/internal/sandbox/restrict"
)

// The worker and its launcher are the same binary, so the messages have no version. Each begins
// with its size.
const (
	sizeBytes = 4
	// maxMessage is far more than the arguments and variables that Linux passes to a program.
	maxMessage = 64 << 20
)

// Order tells a launcher what to become. Without Args, it only tries the confinement.
type Order struct {
	Executable, Folder string
	Args, Env          []string
	Plan               restrict.Plan
	// Plain leaves out the Plan. The launcher then sets the Limits, because no broker does.
	Plain  bool
	Limits []Limit
}

// Limit is a resource limit of the kernel.
type Limit struct {
	Resource int
	Value    int64 // 0: as high as possible
	Final    bool  // the hard limit has the same value
}

// Within returns the limits for a process, as far as its present hard limit permits them.
func (l Limit) Within(presentHard uint64) (soft, hard uint64) {
	soft = presentHard
	if l.Value > 0 {
		soft = min(uint64(l.Value), presentHard)
	}
	if l.Final {
		return soft, soft
	}
	return soft, presentHard
}

// Answer is a message of a launcher. The zero value means success.
type Answer struct {
	Text  string        // of a fault of the sandbox
	Cause syscall.Errno // of that fault; 0 if it has none
	Start syscall.Errno // the reason why the user's executable does not start
}

// Encode returns the message for the launcher.
func (o Order) Encode() []byte {
	b := wire.AppendString(make([]byte, sizeBytes), o.Executable)
	b = wire.AppendString(b, o.Folder)
	b = appendList(b, o.Args, wire.AppendString)
	b = appendList(b, o.Env, wire.AppendString)
	b = wire.AppendUint(b, o.Plan.Denied.Files)
	b = wire.AppendUint(b, o.Plan.Denied.Network)
	b = wire.AppendUint(b, o.Plan.Denied.Scopes)
	b = appendList(b, o.Plan.Paths, func(b []byte, p restrict.Path) []byte {
		b = wire.AppendString(b, p.Name)
		b = wire.AppendUint(b, p.Access)
		return append(b, byte(p.Kind))
	})
	b = appendList(b, o.Plan.Filter, func(b []byte, f syscall.SockFilter) []byte {
		b = wire.AppendUint(b, uint64(f.Code))
		b = append(b, f.Jt, f.Jf)
		return wire.AppendUint(b, uint64(f.K))
	})
	b = wire.AppendBool(b, o.Plain)
	b = appendList(b, o.Limits, func(b []byte, l Limit) []byte {
		b = wire.AppendInt(b, int64(l.Resource))
		b = wire.AppendInt(b, l.Value)
		return wire.AppendBool(b, l.Final)
	})
	return withSize(b)
}

func readOrder(from io.Reader) (o Order, err error) {
	r, err := readMessage(from)
	if err != nil {
		return o, err
	}
	o.Executable = r.String()
	o.Folder = r.String()
	o.Args = readList(r, r.String)
	o.Env = readList(r, r.String)
	o.Plan.Denied = restrict.Rights{Files: r.Uint(), Network: r.Uint(), Scopes: r.Uint()}
	o.Plan.Paths = readList(r, func() restrict.Path {
		return restrict.Path{Name: r.String(), Access: r.Uint(), Kind: restrict.PathKind(r.Byte())}
	})
	o.Plan.Filter = readList(r, func() syscall.SockFilter {
		return syscall.SockFilter{Code: uint16(r.Uint()), Jt: r.Byte(), Jf: r.Byte(), K: uint32(r.Uint())}
	})
	o.Plain = r.Bool()
	o.Limits = readList(r, func() Limit { return Limit{Resource: int(r.Int()), Value: r.Int(), Final: r.Bool()} })
	return o, r.Done()
}

func (a Answer) encode() []byte {
	b := wire.AppendString(make([]byte, sizeBytes), a.Text)
	b = wire.AppendUint(b, uint64(a.Cause))
	return withSize(wire.AppendUint(b, uint64(a.Start)))
}

// ReadAnswer returns the next answer of a launcher, or io.EOF if the launcher has closed its link.
func ReadAnswer(from io.Reader) (Answer, error) {
	r, err := readMessage(from)
	if err != nil {
		return Answer{}, err
	}
	a := Answer{Text: r.String(), Cause: syscall.Errno(r.Uint()), Start: syscall.Errno(r.Uint())}
	return a, r.Done()
}

// withSize completes a message that begins with space for its size.
func withSize(message []byte) []byte {
	binary.LittleEndian.PutUint32(message, uint32(len(message)-sizeBytes))
	return message
}

func readMessage(from io.Reader) (*wire.Reader, error) {
	var head [sizeBytes]byte
	if _, err := io.ReadFull(from, head[:]); err != nil {
		return nil, err
	}
	size := binary.LittleEndian.Uint32(head[:])
	if size > maxMessage {
		return nil, wire.ErrCorrupt
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(from, body); err != nil {
		return nil, io.ErrUnexpectedEOF // a plain io.EOF would mean that the program runs
	}
	return wire.NewReader(body), nil
}

func appendList[T any](b []byte, list []T, appendOne func([]byte, T) []byte) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, x := range list {
		b = appendOne(b, x)
	}
	return b
}

func readList[T any](r *wire.Reader, readOne func() T) []T {
	list := make([]T, r.Count())
	for i := range list {
		list[i] = readOne()
	}
	return list
}
