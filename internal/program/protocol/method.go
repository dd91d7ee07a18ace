package protocol

import (
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/base/wire/changes"
	"farm/internal/base/wire/frame"
)

// MaxArguments is the greatest size of the encoded arguments of one call of a method, in bytes.
const MaxArguments = 64 << 20

// NoValue is Response.Type for a method that returns no value.
const NoValue = "()"

// Method is the part of a Request that calls a method in a namespace. A field that "needs" another
// one is valid only if that one is set. The fields travel in several optional parts of the request,
// each of which begins with a byte, its mark. Request.AppendGathered has their order.
type Method struct {
	Namespace string
	// Current reports whether the fields and declarations of the namespace are as the process knows
	// them. Otherwise the process sends FrameBind, and then FrameLoad until it has all fields.
	Current    bool
	ValueBytes int // limit of one unit
	// Exact reports whether Arguments take the place of Request.Inputs. The result is then encoded
	// too.
	Exact     bool
	Arguments [][]byte

	// Object tells apart the receivers in a process that serves many namespaces. An unknown number
	// stands for a new receiver. Unless it is 0, the worker sends the replies to FrameLoad unasked,
	// after its reply to the first FrameBind.
	Object uint64
	Forget []uint64 // objects that the worker will not name again
	// MayRemove permits the method to remove its namespace. Workers always set it, like MayRenumber
	// and MayBind, because stored executables check all three.
	MayRemove bool

	MayRenumber bool // the process can number the objects of a field unlike a complete encoding

	// Read asks the process to store nothing. If the method changes fields, one FrameStore without
	// data names them.
	Read bool

	// Keep asks the process to send no changes after a successful call, unless the process must
	// then end. The changes are a working copy, which the next request without Keep sends.
	Keep bool
	// Encode asks the process to send the kept changes, and to call no method. It needs Current.
	Encode bool
	// Collect, with Keep, asks the process to collect its garbage after the call, and to measure
	// itself.
	Collect bool

	Posts   Posts           // the messages that the call may send without awaiting a reply
	Further []DirectMessage // direct messages to deliver after the call; they need Exact

	// MayBind reports that the worker knows requests, replies and named timers. IsRequest and
	// RepliesTo need it, and are as in api.Assign.
	MayBind   bool
	IsRequest bool
	RepliesTo RequestEnd
}

// methodMark begins the method of a request. A request without a method has no bytes for it.
const methodMark = 1

// append encodes a method, which can be nil.
func (m *Method) append(b []byte, g *frame.Gather) []byte {
	if m == nil {
		return b
	}
	b = append(b, methodMark)
	b = wire.AppendBool(wire.AppendString(b, m.Namespace), m.Current)
	b = wire.AppendBool(wire.AppendUint(b, uint64(m.ValueBytes)), m.Exact)
	return g.AppendBlobs(b, m.Arguments)
}

func readMethod(in *wire.Reader) *Method {
	if !skipMark(in, methodMark) {
		return nil
	}
	return &Method{Namespace: in.String(), Current: in.Bool(), ValueBytes: int(in.Uint()), Exact: in.Bool(), Arguments: frame.ReadBlobs(in)}
}

// objectMark begins Method.Object, MayRemove, MayRenumber and Forget. An earlier program ignores
// them.
const objectMark = 3

func (m *Method) appendObject(b []byte) []byte {
	if m == nil {
		return b
	}
	if m.Object == 0 && !m.MayRemove && !m.MayRenumber {
		return b
	}
	b = wire.AppendBool(wire.AppendUint(append(b, objectMark), m.Object), m.MayRemove)
	b = wire.AppendBool(b, m.MayRenumber)
	b = wire.AppendUint(b, uint64(len(m.Forget)))
	for _, object := range m.Forget {
		b = wire.AppendUint(b, object)
	}
	return b
}

func (m *Method) readObject(in *wire.Reader) {
	if m == nil || !skipMark(in, objectMark) {
		return
	}
	m.Object, m.MayRemove, m.MayRenumber = in.Uint(), in.Bool(), in.Bool()
	for range in.Count() {
		m.Forget = append(m.Forget, in.Uint())
	}
}

// readMark stands for Method.Read. The deployments of earlier programs have no method that permits
// reads.
const readMark = 13

func (m *Method) appendRead(b []byte) []byte {
	if m == nil || !m.Read {
		return b
	}
	return append(b, readMark)
}

// These marks stand for Method.Keep and Method.Encode. Only a process that knows them gets them.
const (
	keepMark   = 30
	encodeMark = 31
)

// collectMark stands for Method.Collect. It follows all marks of release 0.10, whose programs
// ignore it.
const collectMark = 34

func (m *Method) appendWorkingCopy(b []byte) []byte {
	if m != nil && m.Keep {
		b = append(b, keepMark)
	}
	if m != nil && m.Encode {
		b = append(b, encodeMark)
	}
	if m != nil && m.Collect {
		b = append(b, collectMark)
	}
	return b
}

// readWorkingCopy is the opposite of appendWorkingCopy.
func (m *Method) readWorkingCopy(in *wire.Reader) {
	m.Keep = skipMark(in, keepMark)
	m.Encode = skipMark(in, encodeMark)
	m.Collect = skipMark(in, collectMark)
}

// Field is the reply to FrameLoad, and announces the stored value of a field. Size bytes of its
// unit follow the reply, outside any frame.
type Field struct {
	Name string
	Unit []string // the fields in its unit; empty if the field has no variable, or is in the unit of another field
	Size int
}

// Append appends the data of the reply.
func (f Field) Append(b []byte) []byte {
	return wire.AppendUint(frame.AppendStrings(wire.AppendString(b, f.Name), f.Unit), uint64(f.Size))
}

// ReadField is the opposite of Append.
func ReadField(data []byte) (Field, error) {
	in := wire.NewReader(data)
	f := Field{Name: in.String(), Unit: frame.ReadStrings(in), Size: int(in.Uint())}
	return f, in.Err()
}

// Change is the new value of fields that share memory. It has either Data, or a Patch of their
// stored unit.
type Change struct {
	Unit  []string // sorted
	Patch changes.Patch
	Data  []byte
}

// Append appends the body of the frame.
func (c Change) Append(b []byte) []byte { return c.Gather(b, nil) }

// Gather is like Append, but leaves large Data to g, which can be nil.
func (c Change) Gather(b []byte, g *frame.Gather) []byte {
	b = wire.AppendUint(frame.AppendStrings(b, c.Unit), uint64(len(c.Patch)))
	// A buffer that grows edit by edit would leave four times its size as garbage.
	// Each edit has three varints, and Data has one.
	b = slices.Grow(b, c.Patch.NewBytes()+(3*len(c.Patch)+1)*binary.MaxVarintLen32)
	for _, e := range c.Patch {
		b = wire.AppendUint(wire.AppendUint(b, uint64(e.From)), uint64(e.To))
		b = wire.AppendBytes(b, e.Bytes)
	}
	return g.AppendBytes(b, c.Data)
}

// ReadChange is the opposite of Append.
func ReadChange(body []byte) (Change, error) {
	in := wire.NewReader(body)
	c := Change{Unit: frame.ReadStrings(in)}
	for range in.Count() {
		c.Patch = append(c.Patch, changes.Edit{From: int(in.Uint()), To: int(in.Uint()), Bytes: in.Bytes()})
	}
	c.Data = in.Bytes()
	return c, in.Done()
}
