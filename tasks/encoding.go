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

	"farm/api"
	"farm/namespace/value"
)

// sentValue is a value on its way to one or more variables. Their sets can run at the same time.
type sentValue struct {
	data     []byte // JSON or a unit
	unit     bool
	mode     value.Mode
	strict   bool // see api.SetKey
	isShared bool // it goes to several namespaces

	prepared sync.Map // from a form to its *preparedItem
	hashed   sync.Once
	hash     [sha256.Size]byte // of data, for a set with an ID
	split    sync.Once
	asGiven  upload // of data, if the leader converts it
}

// describe adds the variable and the kind of the value to a request.
func (x *sentValue) describe(q *api.SetKey, namespace, key string) {
	q.Namespace, q.Key = namespace, key
	q.Unit, q.Mode, q.Strict = x.unit, uint32(x.mode), x.strict
}

// encode encodes a Go value for any call that sets variables.
func encode(v reflect.Value, mode value.Mode) (*sentValue, error) {
	if mode == value.Loose && v.IsValid() && value.ReadsJSON(v.Interface()) {
		mode = value.Plain // cells expect all of such a value in the form of its JSON
	}
	data, err := mode.EncodeAndWarn(v, warnOnce)
	if e, ok := errors.AsType[*value.UnserializableError](err); ok {
		remedy := ""
		if strings.Contains(e.Path, ".") && mode != value.Exact {
			remedy = `; the tag farm:"-" leaves a field out`
		}
		return nil, fmt.Errorf("%w: value%s is %s%s", ErrInvalid, e.Path, e.Reason, remedy)
	}
	if _, ok := errors.AsType[*value.MismatchError](err); ok {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLimit, err)
	}
	return &sentValue{data: data, unit: true, mode: mode}, nil
}

// decode sets the Go variable behind a pointer, for any call that reads variables. stored describes the unit, and can be nil.
func decode(unit []byte, stored *api.Variable, to any, mode value.Mode) error {
	root := int(stored.GetRoot())
	if p, ok := to.(*slicePart); ok {
		p.encoded, p.fill = mode.Elements(unit, root, p.decoded.Type(), marshalOptions(stored))
		if p.fill != nil {
			return nil
		}
		to = p.decoded.Addr().Interface()
	}
	if mode == value.Exact {
		return valueError(mode.DecodeAndWarn(value.Codec{}, unit, root, value.Root{Value: reflect.ValueOf(to).Elem()}, warnOnce))
	}
	return valueError(value.ToGo(unit, root, to, marshalOptions(stored)))
}

// maxWarnings limits the different warnings about values that a process logs.
const maxWarnings = 1000

// warnings has the warnings about values that the process has logged.
var warnings struct {
	sync.Mutex
	logged []string
}

// warnOnce logs a warning about a value, unless it is empty or the process has logged it before.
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

// wireEngine returns the name that the API has for an engine.
func wireEngine(name string) string {
	if name == "vm" {
		return "ssa"
	}
	return name
}
