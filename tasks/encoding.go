package tasks

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// Variables travel as JSON or as a unit, which is a value in farm's own binary encoding together
// with its types. A unit can hold several values, and a root is the index of one of them.
//
// A Var uses the mode gotypes.Exact, which keeps the Go type and ignores JSON methods.
// Namespace.Set and Namespace.Get use gotypes.Loose, which converts values much as JSON would.

// sentValue is a value on its way to one or more variables. Their sets can run at the same time.
type sentValue struct {
	data     []byte       // JSON or a unit
	elements []byte       // unless it is nil: the rest of the unit, in the memory of the caller
	isUnit   bool         // data is a unit, and not JSON
	mode     gotypes.Mode // how the Go value was encoded, and how it may be converted
	strict   bool         // each number must fit the type of the variable exactly
	isShared bool         // it goes to several namespaces

	mu        sync.Mutex
	prepared  map[string]*preparedItem // the converted value, for each type that its variables have
	joinOnce  sync.Once                // fills joined
	joined    []byte                   // data followed by elements
	hashOnce  sync.Once                // fills hash
	hash      []byte                   // for a set with an ID
	splitOnce sync.Once                // cuts the value into the chunks of asGiven
	asGiven   upload                   // the unconverted value, for the leader to convert
}

func (v *sentValue) size() int { return len(v.data) + len(v.elements) }

// bytes returns the value in one piece.
func (v *sentValue) bytes() []byte {
	if v.elements == nil {
		return v.data
	}
	v.joinOnce.Do(func() { v.joined = slices.Concat(v.data, v.elements) })
	return v.joined
}

// sum returns the SHA-256 hash of the value.
func (v *sentValue) sum() []byte {
	v.hashOnce.Do(func() {
		h := sha256.New()
		h.Write(v.data)
		h.Write(v.elements)
		v.hash = h.Sum(nil)
	})
	return v.hash
}

// fillRequest adds the variable and the kind of the value to a request.
func (v *sentValue) fillRequest(q *api.SetKey, namespace, key string) {
	q.Namespace, q.Key = namespace, key
	q.Unit, q.Mode, q.Strict = v.isUnit, uint32(v.mode), v.strict
}

// encode encodes a Go value for any call that sets variables.
func encode(v reflect.Value, mode gotypes.Mode) (*sentValue, error) {
	if mode == gotypes.Loose && v.IsValid() && gotypes.ReadsJSON(v.Interface()) {
		mode = gotypes.Plain // the type has its own JSON, which is all that cells expect of the value
	}
	// A large slice of floats or bytes is encoded without a copy of its elements. For a type that
	// does not allow this, EncodeInPlace returns nothing, so the size is 0.
	if mode == gotypes.Exact {
		sent := &sentValue{isUnit: true, mode: mode}
		sent.data, sent.elements = codec.EncodeInPlace(v)
		if sent.size() >= chunk.LargeBytes && sent.size() <= MaxItemBytes {
			return sent, nil
		}
	}
	data, err := mode.EncodeAndWarn(v, warnOnce)
	if e, ok := errors.AsType[*codec.UnserializableError](err); ok {
		remedy := ""
		if strings.Contains(e.Path, ".") && mode != gotypes.Exact {
			remedy = `; the tag farm:"-" leaves a field out`
		}
		return nil, fmt.Errorf("%w: value%s is %s%s", ErrInvalid, e.Path, e.Reason, remedy)
	}
	if _, ok := errors.AsType[*codec.MismatchError](err); ok {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLimit, err)
	}
	return &sentValue{data: data, isUnit: true, mode: mode}, nil
}

// decode sets the Go variable behind a pointer, for any call that reads variables. stored describes
// the unit, and can be nil.
func decode(unit []byte, stored *api.Variable, to any, mode gotypes.Mode) error {
	root := int(stored.GetRoot())
	// If to is one namespace's part of a gathered slice, its elements can be decoded later,
	// straight into the whole slice. fill then does that.
	if part, ok := to.(*slicePart); ok {
		part.encoded, part.fill = mode.Elements(unit, root, part.decoded.Type(), marshalOptions(stored))
		if part.fill != nil {
			return nil
		}
		to = part.decoded.Addr().Interface()
	}
	if mode == gotypes.Exact {
		return valueError(mode.DecodeAndWarn(codec.Codec{}, unit, root, codec.Root{Value: reflect.ValueOf(to).Elem()}, warnOnce))
	}
	return valueError(gotypes.ToGo(unit, root, to, marshalOptions(stored)))
}

// maxWarnings limits the different warnings about values that a process logs.
const maxWarnings = 1000

// warnings has the warnings about values that the process has logged.
var warnings struct {
	sync.Mutex
	logged []string
}

// warnOnce logs a warning about a value, unless the warning is empty, the process has logged it
// before, or maxWarnings is reached.
func warnOnce(message string) {
	if message == "" {
		return
	}
	warnings.Lock()
	isNew := len(warnings.logged) < maxWarnings && !slices.Contains(warnings.logged, message)
	if isNew {
		warnings.logged = append(warnings.logged, message)
	}
	warnings.Unlock()
	if isNew {
		slog.Warn("farm: " + message)
	}
}

// wireEngine returns the name that the API has for an engine. There, the vm is called "ssa".
func wireEngine(name string) string {
	if name == "vm" {
		return "ssa"
	}
	return name
}
